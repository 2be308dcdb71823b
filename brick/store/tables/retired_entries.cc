#include "brick/store/tables/retired_entries.h"

#include <utility>

namespace voldfs::store {

bool RetiredEntries::is_in_busy_bucket(const Id& id) const {
  const MutexLock lock(mutex_);
  return busy_bucket_ == id.bytes[0];
}

std::vector<Id> RetiredEntries::add(const Id& id) {
  const MutexLock lock(mutex_);
  std::vector<Id>& batch = buckets_[id.bytes[0]];
  batch.push_back(id);
  if (batch.size() < kBatch) return {};
  busy_bucket_ = id.bytes[0];
  return std::exchange(batch, {});
}

std::vector<Id> RetiredEntries::take(uint8_t bucket) {
  const MutexLock lock(mutex_);
  return std::exchange(buckets_[bucket], {});
}

}  // namespace voldfs::store
