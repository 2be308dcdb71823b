#include "brick/replica/tree/deferred_ranges.h"

#include "brick/base/check.h"
#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

void DeferredRanges::hold(const Files& files) {
  const MutexLock lock(mutex_);
  ++holders_;
  for (const auto& [file, ranges] : files) {
    RangeSet<uint64_t>& own = files_[file];
    pieces_ -= own.size();
    for (const auto& [begin, end] : ranges) own.add(begin, end);
    pieces_ += own.size();
  }
}

void DeferredRanges::release() {
  const MutexLock lock(mutex_);
  CHECK(is_held());
  if (--holders_ != 0) return;
  files_.clear();
  pieces_ = 0;
}

std::optional<std::pair<uint64_t, uint64_t>> DeferredRanges::first_within(const InodeKey& file, uint64_t begin,
                                                                          uint64_t end) const {
  if (!is_held()) return std::nullopt;
  const MutexLock lock(mutex_);
  const auto found = files_.find(file);
  return found == files_.end() ? std::nullopt : found->second.first_within(begin, end);
}

void DeferredRanges::mark_done(const InodeKey& file, uint64_t begin, uint64_t end) {
  const MutexLock lock(mutex_);
  const auto found = files_.find(file);
  if (found == files_.end()) return;
  RangeSet<uint64_t>& ranges = found->second;
  if (pieces_ >= kDeferredPiecesMax && begin != 0 && ranges.contains(begin - 1) && ranges.contains(end)) return;
  pieces_ -= ranges.size();
  ranges.remove(begin, end);
  pieces_ += ranges.size();
}

}  // namespace voldfs::replica
