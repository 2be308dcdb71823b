#include "brick/server/state/range_locks.h"

#include <algorithm>

namespace voldfs::server {

bool RangeLocks::Range::overlaps(const Range& other) const {
  if (object != other.object) return false;
  if (is_whole || other.is_whole) return true;
  if (size == 0 || other.size == 0) return false;
  return offset <= other.offset ? other.offset - offset < size : offset - other.offset < other.size;
}

RangeLocks::Guard::Guard(RangeLocks& locks, const Range& range)
    : stripe_(locks.stripes_[IdHash{}(range.object) % locks.stripes_.size()]), range_(range) {
  MutexLock lock(stripe_.mutex);
  stripe_.queue.push_back(this);
  turn_.wait(lock, [this]() REQUIRES(stripe_.mutex) { return has_turn(); });
}

RangeLocks::Guard::~Guard() {
  const MutexLock lock(stripe_.mutex);
  std::erase(stripe_.queue, this);
  for (Guard* other : stripe_.queue)
    if (other->range_.overlaps(range_) && other->has_turn()) other->turn_.notify_one();
}

bool RangeLocks::Guard::has_turn() const {
  const auto own = std::ranges::find(stripe_.queue, this);
  return std::none_of(stripe_.queue.begin(), own,
                      [this](const Guard* other) { return other->range_.overlaps(range_); });
}

}  // namespace voldfs::server
