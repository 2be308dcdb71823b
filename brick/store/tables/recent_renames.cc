#include "brick/store/tables/recent_renames.h"

namespace voldfs::store {

void RecentRenames::note(const wire::QuotaRename& rename) {
  const MutexLock lock(mutex_);
  if (renames_.size() == wire::kQuotaRenamesMax) renames_.pop_front();
  renames_.push_back(rename);
  ++sequence_;
}

wire::QuotaRenames RecentRenames::tell(const Id& stream, uint64_t since,
                                       std::vector<wire::QuotaRename>& renames) const {
  const MutexLock lock(mutex_);
  const uint64_t untold = stream == stream_ && since <= sequence_ ? sequence_ - since : sequence_;
  const auto known = static_cast<ptrdiff_t>(std::min<uint64_t>(untold, renames_.size()));
  renames.assign(renames_.end() - known, renames_.end());
  return {stream_, sequence_, untold > renames_.size()};
}

}  // namespace voldfs::store
