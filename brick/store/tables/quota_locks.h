#pragma once

#include <array>
#include <cstdint>

#include "brick/base/id.h"
#include "brick/store/disk/calls/fair_shared_mutex.h"

namespace voldfs::store {

// The per-file locks that quota accounting needs. The locks are striped, which means that unrelated files may share
// one. A thread must therefore hold at most one lock of each kind. Any thread may use this class.
class QuotaLocks {
 public:
  // CountedInode holds this lock while it measures an inode before and after a change, so that the difference belongs
  // to that change alone. It is taken after all other locks of the store.
  FairSharedMutex& inode_lock(uint64_t inode) { return inode_locks_.at(inode % inode_locks_.size()); }

  // HoleGuard holds this lock during a write, a truncation or an allocation. It does so even while quotas are disabled,
  // because the change may still be running when they are enabled. It is taken before all other locks of the store.
  FairSharedMutex& write_lock(const Id& file) { return write_locks_.at(IdHash{}(file) % write_locks_.size()); }

 private:
  static constexpr size_t kStripes = 509;  // This is a prime, because inode numbers come in regular strides.

  std::array<FairSharedMutex, kStripes> inode_locks_;
  std::array<FairSharedMutex, kStripes> write_locks_;
};

}  // namespace voldfs::store
