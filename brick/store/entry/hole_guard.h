#pragma once

#include <cstdint>
#include <mutex>
#include <shared_mutex>

#include "brick/store/entry/object.h"
#include "brick/store/tables/quota_ledger.h"

namespace voldfs::store {

// XFS allocates blocks beyond the end of a growing file, and frees them later. If the end jumps over them first, they
// stay in the file for good, and a quota would count them as data.
//
// A HoleGuard encloses every write, truncation and allocation by a client. If quotas are on and the change makes a hole
// on XFS, it frees those blocks, and keeps the file's other changes out until its end. Outside of limits on bytes, it
// spares a file that may have a reservation. If it fails, the hole counts, and the change can go on. One thread, which
// holds no lock of the store yet.
class [[nodiscard]] HoleGuard {
 public:
  // `offset`: where the change begins, or the new size. With 0 nothing is freed. That is for an append, and for a file
  // that is also written without requests, which may get data in the gap at any time.
  HoleGuard(QuotaLedger& ledger, const Object& file, uint64_t offset);

 private:
  std::shared_lock<FairSharedMutex> beside_others_;
  std::unique_lock<FairSharedMutex> alone_;
};

}  // namespace voldfs::store
