#include "brick/server/state/notifications.h"

#include <sys/eventfd.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <system_error>

#include "brick/base/clock.h"
#include "brick/server/state/limits.h"

namespace voldfs::server {
namespace {

bool needs_answer(wire::Op op, const void* body, size_t body_size) {
  wire::RecallBody recall{};
  if (op == wire::Op::kNotifyRecall && body_size == sizeof recall) std::memcpy(&recall, body, sizeof recall);
  return (recall.what & (wire::kRecallEntry | wire::kRecallOwner | wire::kRecallWrites)) != 0;
}

}  // namespace

Notifications::Notifications() : wake_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (!wake_) throw std::system_error(errno, std::generic_category(), "eventfd");
}

uint64_t Notifications::push(wire::Op op, const void* body, size_t body_size, std::string_view name,
                             uint64_t map_version) {
  wire::ReplyHeader header{};
  header.magic = wire::kReplyMagic;
  header.version = wire::kVersion;
  header.op = static_cast<uint16_t>(op);
  header.body_size = static_cast<uint16_t>(body_size);
  header.name_size = static_cast<uint16_t>(name.size());
  header.map_version = map_version;
  {
    std::lock_guard lock(mutex_);
    if (pending_.size() >= kNotificationsMax) return 0;
    header.sequence = ++last_sequence_;
    std::string frame(reinterpret_cast<const char*>(&header), sizeof header);
    frame.append(static_cast<const char*>(body), body_size).append(name);
    pending_.push_back({header.sequence, token_, needs_answer(op, body, body_size), std::move(frame)});
  }
  wake();
  return header.sequence;
}

std::deque<Notifications::Pending>::const_iterator Notifications::find(uint64_t sequence) const {
  const auto found = std::lower_bound(pending_.begin(), pending_.end(), sequence,
                                      [](const Pending& p, uint64_t wanted) { return p.sequence < wanted; });
  return found != pending_.end() && found->sequence == sequence ? found : pending_.end();
}

void Notifications::acknowledge(uint64_t sequence) {
  std::lock_guard lock(mutex_);
  const auto found = find(sequence);
  if (static_cast<size_t>(found - pending_.begin()) >= sent_) return;
  pending_.erase(found);
  if (sent_-- == kNotificationsSentMax) wake();  // there is room for the next one
  acknowledged_.notify_all();
}

bool Notifications::await_acknowledged(uint64_t sequence, int64_t deadline) {
  std::unique_lock lock(mutex_);
  const auto done = [&] {
    const auto found = find(sequence);
    return found == pending_.end() || (found->token != token_ && !found->needs_answer);
  };
  acknowledged_.wait_for(lock, std::chrono::milliseconds(deadline - boottime_ms()),
                         [&] { return given_up_ || done(); });
  return done();
}

void Notifications::give_up() {
  {
    std::lock_guard lock(mutex_);
    given_up_ = true;
  }
  acknowledged_.notify_all();
  wake();
}

uint64_t Notifications::attach(int64_t accepted_us) {
  uint64_t token;
  {
    std::lock_guard lock(mutex_);
    if (accepted_us < accepted_us_) return 0;
    accepted_us_ = accepted_us;
    token = ++token_;
    sent_ = 0;
    acknowledged_.notify_all();
  }
  wake();
  return token;
}

std::vector<std::string> Notifications::take(uint64_t token) {
  eventfd_t ignored;
  ::eventfd_read(wake_.get(), &ignored);  // EAGAIN: nobody woke us
  std::vector<std::string> frames;
  std::lock_guard lock(mutex_);
  if (token != token_) return frames;
  for (; sent_ < std::min(pending_.size(), kNotificationsSentMax); ++sent_) frames.push_back(pending_[sent_].frame);
  return frames;
}

bool Notifications::attached(uint64_t token) const {
  std::lock_guard lock(mutex_);
  return token == token_;
}

bool Notifications::all_sent() const {
  std::lock_guard lock(mutex_);
  return sent_ == pending_.size();
}

void Notifications::wake() { ::eventfd_write(wake_.get(), 1); }

size_t Notifications::waiting() const {
  std::lock_guard lock(mutex_);
  return pending_.size();
}

bool Notifications::is_pending(uint64_t sequence, wire::Op op) const {
  std::lock_guard lock(mutex_);
  const auto found = find(sequence);
  if (found == pending_.end()) return false;
  wire::ReplyHeader header;
  std::memcpy(&header, found->frame.data(), sizeof header);
  return header.op == static_cast<uint16_t>(op);
}

}  // namespace voldfs::server
