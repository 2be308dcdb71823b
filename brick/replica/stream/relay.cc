#include "brick/replica/stream/relay.h"

#include <spdlog/spdlog.h>

#include "brick/base/clock.h"
#include "brick/replica/stream/limits.h"

namespace voldfs::replica {

Error RelaySender::serve(Link& link, Position position, const std::function<bool()>& goes_on) {
  MutexLock lock(mutex_);
  links_.push_back(&link);
  lock.unlock();
  const Error end = send_after(link, position, goes_on);
  lock.lock();
  std::erase(links_, &link);
  return end;
}

Error RelaySender::send_after(Link& link, Position position, const std::function<bool()>& goes_on) const {
  std::optional<ResendBuffer::Cursor> cursor;
  for (int64_t sent_ms = boottime_ms(); boottime_ms() - sent_ms < kStreamSilenceMs;) {
    std::optional<ResendBuffer::Slice> slice;
    // The tail may be ahead of the middle at first. In that case, wait until the buffer has reached its position.
    if (buffer_.last().index >= position.index) {
      if (!cursor) cursor = buffer_.find(position);
      if (cursor) slice = buffer_.read(*cursor);
      if (!slice) return Error(ENOBUFS);
    }
    if (!goes_on()) return Error(ESTALE);
    if (slice && !slice->bytes.empty()) {
      const uint64_t unneeded = buffer_.first().index;
      if (const auto sent = link.send(kStreamRecords, {struct_bytes(unneeded), slice->bytes}); !sent)
        return sent.error();
      sent_ms = boottime_ms();
      continue;
    }
    const auto message = link.receive(kReportEveryMs);
    if (message || message.error().code != EAGAIN) return message ? Error(EPROTO) : message.error();
  }
  return Error(ETIMEDOUT);
}

void RelaySender::wake() {
  const MutexLock lock(mutex_);
  for (Link* const link : links_) link->wake();
}

void RelayReceiver::open(const Id& middle, const Opening& opening, Position position) {
  MutexLock replacing(mutex_);
  const std::weak_ptr<Attempt> own = attempt_ = std::make_shared<Attempt>();
  replacing.unlock();
  dialing_.run({}, [this, own, middle, opening, position] {
    if (own.expired()) return;
    auto dialed = dial_(middle, LinkKind::kRelay);
    const auto asked = dialed.and_then([&](const std::unique_ptr<Link>& link) -> Result<void> {
      if (link->peer() != middle) return fail(EXDEV);
      return link->send(kStreamOpening, {struct_bytes(opening), struct_bytes(position)});
    });
    if (!asked) return spdlog::info("relay_failed middle={} error={}", middle.uuid(), asked.error().code);
    MutexLock lock(mutex_);
    if (const auto attempt = own.lock()) attempt->link = std::move(*dialed);
    lock.unlock();
    connected_();
  });
}

void RelayReceiver::close() {
  const MutexLock lock(mutex_);
  attempt_.reset();
}

std::shared_ptr<Link> RelayReceiver::link() const {
  const MutexLock lock(mutex_);
  return attempt_ ? attempt_->link : nullptr;
}

}  // namespace voldfs::replica
