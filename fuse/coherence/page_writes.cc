#include "fuse/coherence/page_writes.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <utility>

#include "brick/client/limits.h"
#include "fuse/protocol/limits.h"

namespace voldfs::fuse {

// A place in the queue, from construction to destruction.
class [[nodiscard]] PageWrites::Turn {
 public:
  Turn(PageWrites& owner, uint64_t offset, size_t size) : owner_(owner) {
    const MutexLock lock(owner_.mutex_);
    own_ = owner_.turns_.insert(owner_.turns_.end(), {offset, offset + size});
  }
  ~Turn() {
    const MutexLock lock(owner_.mutex_);
    owner_.turns_.erase(own_);
    owner_.turn_ended_.notify_all();
  }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  // Waits until all earlier turns that overlap this one have ended. They may be waiting for a brick that is down.
  Result<void> await(const client::Caller& caller) {
    while (!comes_within(std::chrono::milliseconds(client::kPollLastMs)))
      if (caller.only_if_up || caller.gives_up()) return fail(EINTR);
    return {};
  }

 private:
  bool comes_within(std::chrono::milliseconds time) {
    const auto deadline = std::chrono::steady_clock::now() + time;
    const auto overlaps = [this](const Range& other) { return other.begin < own_->end && own_->begin < other.end; };
    MutexLock lock(owner_.mutex_);
    while (std::any_of(owner_.turns_.begin(), own_, overlaps))
      if (owner_.turn_ended_.wait_until(lock, deadline) == std::cv_status::timeout) return false;
    return true;
  }

  PageWrites& owner_;
  std::list<Range>::iterator own_;
};

Result<wire::WriteReply> PageWrites::write_back(uint64_t offset, Bytes data, const Send& send) {
  Turn turn(*this, offset, data.size());
  if (const auto begun = turn.await({}); !begun) return fail(begun.error());
  RangeSet<uint64_t> parts;
  {
    const MutexLock lock(mutex_);
    for (const auto& [begin, end] : overwritten_.gaps(offset, offset + data.size()))
      for (const auto& [from, to] : overwritten_before_.gaps(begin, end)) parts.add(from, to);
  }
  for (const auto& [begin, end] : parts) {
    const auto sent = send(begin, data.subspan(begin - offset, end - begin));
    if (!sent) return sent;
  }
  wire::WriteReply all{};
  all.offset = offset, all.size = static_cast<uint32_t>(data.size());
  return all;
}

Result<wire::WriteReply> PageWrites::overwrite(uint64_t offset, Bytes data, const client::Caller& caller,
                                               const Send& send) {
  Turn turn(*this, offset, data.size());
  auto sent = turn.await(caller).and_then([&] { return send(offset, data); });
  if (!sent) return sent;
  const MutexLock lock(mutex_);
  if (overwritten_.size() >= kOverwritesMax) overwritten_before_ = std::exchange(overwritten_, {});
  overwritten_.add(offset, offset + sent->size);
  return sent;
}

// The turn lasts through the read. Otherwise a mapping could see an overwrite, and store into it, before it is noted.
Result<size_t> PageWrites::fetch(uint64_t offset, size_t size, const client::Caller& caller, const Read& read) {
  Turn turn(*this, offset, size);
  return turn.await(caller).map([&] { note_filled(offset, size); }).and_then(read);
}

Result<void> PageWrites::await(uint64_t offset, size_t size, const client::Caller& caller) {
  return Turn(*this, offset, size).await(caller);
}

void PageWrites::note_filled(uint64_t offset, size_t size) {
  const MutexLock lock(mutex_);
  overwritten_.remove(offset, offset + size);
  overwritten_before_.remove(offset, offset + size);
}

}  // namespace voldfs::fuse
