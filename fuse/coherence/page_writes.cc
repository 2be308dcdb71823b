#include "fuse/coherence/page_writes.h"

#include <algorithm>
#include <utility>

#include "fuse/protocol/limits.h"

namespace voldfs::fuse {

// Begins when all earlier turns that overlap it have ended.
class [[nodiscard]] PageWrites::Turn {
 public:
  Turn(PageWrites& owner, uint64_t offset, size_t size) : owner_(owner) {
    MutexLock lock(owner_.mutex_);
    own_ = owner_.turns_.insert(owner_.turns_.end(), {offset, offset + size});
    const auto overlaps = [this](const Range& other) { return other.begin < own_->end && own_->begin < other.end; };
    while (std::any_of(owner_.turns_.begin(), own_, overlaps)) owner_.turn_ended_.wait(lock);
  }
  ~Turn() {
    const MutexLock lock(owner_.mutex_);
    owner_.turns_.erase(own_);
    owner_.turn_ended_.notify_all();
  }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

 private:
  PageWrites& owner_;
  std::list<Range>::iterator own_;
};

Result<wire::WriteReply> PageWrites::write_back(uint64_t offset, Bytes data, const Send& send) {
  const Turn turn(*this, offset, data.size());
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

Result<wire::WriteReply> PageWrites::overwrite(uint64_t offset, Bytes data, const Send& send) {
  const Turn turn(*this, offset, data.size());
  auto sent = send(offset, data);
  if (!sent) return sent;
  const MutexLock lock(mutex_);
  if (overwritten_.size() >= kOverwritesMax) overwritten_before_ = std::exchange(overwritten_, {});
  overwritten_.add(offset, offset + sent->size);
  return sent;
}

void PageWrites::await(uint64_t offset, size_t size) { const Turn turn(*this, offset, size); }

void PageWrites::note_fetching(uint64_t offset, size_t size) {
  const MutexLock lock(mutex_);
  overwritten_.remove(offset, offset + size);
  overwritten_before_.remove(offset, offset + size);
}

}  // namespace voldfs::fuse
