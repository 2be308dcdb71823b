#pragma once

#include <sys/stat.h>

#include <shared_mutex>

#include "brick/base/unique_fd.h"
#include "brick/store/tables/quota_ledger.h"

namespace voldfs::store {

// The inode's `trusted.voldfs.q`. kWholeVolume: it has none.
Result<uint32_t> read_quota_label(int fd);

// Encloses every change of what an inode counts for. It locks the inode, measures it before and after, and enters the
// difference into the ledger. So the change may fail or be partial. It does nothing while quotas are off, or with a
// null ledger. One thread, which takes no other lock of the store meanwhile.
class [[nodiscard]] CountedInode {
 public:
  // Of `name` in `at`, which need not exist, or of `at` if the name is empty. Both outlive this object.
  CountedInode(QuotaLedger* ledger, int at, const char* name = "");
  ~CountedInode();  // keeps errno
  CountedInode(const CountedInode&) = delete;
  CountedInode& operator=(const CountedInode&) = delete;

  explicit operator bool() const { return lock_.owns_lock(); }
  // As they were before the change. REQUIRES: *this
  const struct stat& status() const { return status_; }
  uint32_t label() const { return before_.label; }

  // Call before a file gets this size. EDQUOT.
  Result<void> admit_size(uint64_t size);
  // The change ends this reservation, which outlives this object.
  void use(QuotaLedger::Reservation& room) { room_ = &room; }
  // A stub, and a file that is not adopted yet, get none.
  Result<void> set_label(uint32_t label);

 private:
  Result<void> begin(int at);
  Result<bool> has_id();
  Result<wire::QuotaUsage> measure();

  QuotaLedger* const ledger_;
  const char* const name_;
  unique_fd opened_;  // closed after the lock is released, because that may free a large file
  int fd_ = -1;
  std::unique_lock<FairSharedMutex> lock_;
  struct stat status_ {};
  bool has_id_ = false;
  QuotaCharge before_;
  uint32_t label_ = kWholeVolume;
  QuotaLedger::Reservation growth_;
  QuotaLedger::Reservation* room_ = &growth_;
};

// Encloses a write. Those that add no block share the inode's lock, and so run in parallel.
class CountedWrite {
 public:
  // At most once. No `offset`: at the file's end. EDQUOT.
  Result<void> admit(QuotaLedger& ledger, int fd, std::optional<uint64_t> offset, uint64_t size);

 private:
  std::shared_lock<FairSharedMutex> overwrite_;
  std::optional<CountedInode> growth_;
};

// Disk::unlinkat() of what may be a user's file.
int unlink_counted(QuotaLedger* ledger, int dir, const char* name);
// Disk::renameat2() to a name that may be the last one of a user's file.
int rename_counted(QuotaLedger& ledger, int from_dir, const char* from, int to_dir, const char* to, unsigned flags);

}  // namespace voldfs::store
