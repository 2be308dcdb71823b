#include "brick/replica/heal/heal_channel.h"

#include <chrono>
#include <system_error>

#include "brick/base/clock.h"
#include "brick/replica/heal/limits.h"

namespace voldfs::replica {

HealChannel::HealChannel(Link& link, int64_t silence_ms)
    : link_(link), silence_ms_(silence_ms), keep_alive_([this] { keep_alive(); }) {}

HealChannel::~HealChannel() {
  {
    const MutexLock lock(mutex_);
    is_ending_ = true;
  }
  ending_.notify_one();
  keep_alive_.join();
}

void HealChannel::keep_alive() {
  MutexLock lock(mutex_);
  while (!ending_.wait_for(lock, std::chrono::milliseconds(silence_ms_ / 10),
                           [&]() REQUIRES(mutex_) { return is_ending_; })) {
    // If this fails, the owner's next call fails too.
    if (!link_.send(static_cast<uint16_t>(HealMessage::kAlive), {})) return;
  }
}

Result<void> HealChannel::send(HealMessage type, std::span<const std::byte> payload) {
  if (payload.size() > kHealMessageMax) return fail(EMSGSIZE);
  const MutexLock lock(mutex_);
  for (; payload.size() > kMessageMax; payload = payload.subspan(kMessageMax)) {
    const auto sent = link_.send(static_cast<uint16_t>(HealMessage::kPart), {payload.first(kMessageMax)});
    if (!sent) return lose_link(sent.error());
  }
  const auto sent = link_.send(static_cast<uint16_t>(type), {payload});
  return sent ? sent : lose_link(sent.error());
}

Result<HealChannel::Received> HealChannel::receive() {
  const MutexLock lock(mutex_);
  parts_ = std::vector<std::byte>();
  for (int64_t heard_ms = boottime_ms();;) {
    const auto message = link_.receive(silence_ms_);
    if (!message && message.error().code != EAGAIN) return lose_link(message.error());
    if (!message && boottime_ms() - heard_ms >= silence_ms_ / 2) return end("The other replica does not respond.");
    if (!message) continue;
    heard_ms = boottime_ms();
    const auto type = static_cast<HealMessage>(message->type);
    const auto payload = message->payload;
    if (type == HealMessage::kAlive) continue;
    if (type == HealMessage::kFailure) {
      return end("On the other replica: " + std::string(reinterpret_cast<const char*>(payload.data()), payload.size()));
    }
    if (type != HealMessage::kPart && parts_.empty()) return Received{type, payload};
    if (parts_.size() + payload.size() > kHealMessageMax) return lose_link(Error(EMSGSIZE));
    parts_.insert(parts_.end(), payload.begin(), payload.end());
    if (type != HealMessage::kPart) return Received{type, parts_};
  }
}

Result<std::span<const std::byte>> HealChannel::receive_reply() {
  const auto message = receive();
  if (!message) return fail(message.error());
  if (message->type != HealMessage::kReply) return reject_message();
  return message->payload;
}

tl::unexpected<Error> HealChannel::abort(const std::string& sentence) {
  if (!failure_.empty()) return fail(ECANCELED);
  failure_ = sentence;
  const auto told = send(HealMessage::kFailure, std::as_bytes(std::span(sentence)));
  return told ? fail(ECANCELED) : fail(told.error());
}

tl::unexpected<Error> HealChannel::abort(const std::string& action, Error error) {
  const bool needs_fsck = error.code == EUCLEAN || error.code == EBADMSG;
  return abort("Cannot " + action + ": " + std::generic_category().message(error.code) +
               (needs_fsck ? ". The file system needs fsck." : "."));
}

tl::unexpected<Error> HealChannel::reject_message() { return abort("A message between the replicas is malformed."); }

tl::unexpected<Error> HealChannel::end(const std::string& sentence) {
  if (failure_.empty()) failure_ = sentence;
  return fail(ECANCELED);
}

tl::unexpected<Error> HealChannel::lose_link(Error error) {
  return end("The connection to the other replica was lost: " + std::generic_category().message(error.code) + ".");
}

}  // namespace voldfs::replica
