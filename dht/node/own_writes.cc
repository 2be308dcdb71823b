#include "dht/node/own_writes.h"

#include <algorithm>

namespace voldfs::dht {

OwnWrites::Write::Write(OwnWrites& owner, std::span<const Range> ranges) : owner_(owner), ranges_(ranges) {
  const MutexLock lock(owner_.mutex_);
  for (const Range& range : ranges_) owner_.under_way_.push_back(&range);
}

OwnWrites::Write::~Write() {
  const MutexLock lock(owner_.mutex_);
  for (const Range& range : ranges_) {
    owner_.under_way_.erase(std::ranges::find(owner_.under_way_, &range));
    if (owner_.ended_.size() < kEndedMax) owner_.ended_.emplace_back();
    owner_.ended_[owner_.ended_count_++ % kEndedMax] = range;
  }
}

uint64_t OwnWrites::now() const {
  const MutexLock lock(mutex_);
  return ended_count_;
}

bool OwnWrites::has_touched(const Range& range, uint64_t since) const {
  const MutexLock lock(mutex_);
  if (ended_count_ - since > kEndedMax) return true;
  for (uint64_t number = since; number < ended_count_; ++number)
    if (ended_[number % kEndedMax].overlaps(range)) return true;
  return std::ranges::any_of(under_way_, [&](const Range* written) { return written->overlaps(range); });
}

}  // namespace voldfs::dht
