#pragma once

#include <cstdint>
#include <mutex>
#include <shared_mutex>

#include "brick/store/entry/object.h"
#include "brick/store/tables/quota_ledger.h"

namespace voldfs::store {

// Prevents quotas from counting a hole as data on XFS.
//
// XFS speculatively allocates blocks beyond the end of a growing file, and frees them later. If a write or truncation
// moves the end of the file past those blocks first, they stay in the file permanently, and a quota would count them.
//
// Create a HoleGuard around every write, truncation and allocation by a client. If quotas are enabled and the change
// creates a hole on XFS, the constructor frees those blocks, and other changes to the file wait until the guard is
// destroyed. Blocks that fallocate(2) may have reserved are not freed, unless the file is under a limit on bytes. If
// the blocks cannot be freed, the change can still proceed, and the hole counts as data.
//
// Not thread-safe. The thread must not hold a lock of the store when it creates the guard.
class [[nodiscard]] HoleGuard {
 public:
  // `offset` is the start of the change, or the new size of the file. If it is 0, nothing is freed. Pass 0 for an
  // append, and for a file that a local client also writes directly, because data may appear in the gap at any time.
  HoleGuard(QuotaLedger& ledger, const Object& file, uint64_t offset);

 private:
  std::shared_lock<FairSharedMutex> beside_others_;
  std::unique_lock<FairSharedMutex> alone_;
};

}  // namespace voldfs::store
