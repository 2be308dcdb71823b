#pragma once

#include <sys/stat.h>

#include <shared_mutex>

#include "brick/base/unique_fd.h"
#include "brick/store/tables/name_tally.h"
#include "brick/store/tables/quota_ledger.h"

namespace voldfs::store {

// Returns the inode's label, which is the number of its innermost quota (`trusted.voldfs.q`). Returns kWholeVolume if
// the inode has no label.
Result<uint32_t> read_quota_label(int fd);
// Returns how many names a file with hard links has in other quotas (`trusted.voldfs.qn`). The result is empty if the
// attribute is missing or damaged.
Result<std::vector<NameTally::Share>> read_name_shares(int fd);
// Returns the label and the usage of a file, without taking a lock or changing anything. Fails with EISDIR for a
// directory.
Result<QuotaCharge> read_file_charge(const QuotaLedger& ledger, int fd);

// Keeps the quota ledger up to date across a change to an inode. Create one before any change that can affect the
// inode's usage or label, and destroy it afterwards.
//
// The constructor locks the inode and measures its usage. The destructor measures it again and records the difference
// in the ledger, so the ledger is correct even if the change fails or is partial. The destructor may also store the
// size of a file's holes in an extended attribute, which changes the ctime. The object does nothing if quotas are
// disabled or the ledger is null.
//
// Not thread-safe. The thread must not take another lock of the store while the object exists.
class [[nodiscard]] CountedInode {
 public:
  // Tracks the entry `name` of the directory `at`, or `at` itself if `name` is empty. The entry need not exist.
  // `at` and `name` must outlive this object.
  CountedInode(QuotaLedger* ledger, int at, const char* name = "");
  ~CountedInode();  // Preserves errno.
  CountedInode(const CountedInode&) = delete;
  CountedInode& operator=(const CountedInode&) = delete;

  // Returns true if the inode is locked and its usage is being tracked.
  explicit operator bool() const { return lock_.owns_lock(); }
  // REQUIRES for the next three methods: operator bool() returns true.
  int fd() const { return fd_; }
  const struct stat& status() const { return status_; }  // before the change
  uint32_t label() const { return label_; }

  // Call admit_size() before truncating a file to `size`, and admit_range() before writing or allocating a range.
  // They reserve quota for the growth, and fail with EDQUOT if a limit does not allow it.
  Result<void> admit_size(uint64_t size);
  Result<void> admit_range(uint64_t offset, uint64_t size);
  // Makes the destructor release `room` when it records the change. `room` must outlive this object.
  void use(QuotaReservation& room) { room_ = &room; }
  // The next two methods do nothing for a stub, or for a file that has not been adopted yet. An empty `value` removes
  // the attribute.
  Result<void> set_label(uint32_t label);
  Result<void> set_attribute(const char* name, std::span<const std::byte> value);

 private:
  Result<void> begin(int at);
  Result<bool> has_id();
  Result<void> check_quotas_of_other_names();
  uint64_t bytes_within_size() const;
  Result<wire::QuotaUsage> measure(bool renews_holes);
  Result<wire::QuotaUsage> measure_file(bool renews_holes);

  QuotaLedger* const ledger_;
  const char* const name_;
  unique_fd opened_;  // Closed after the lock is released, because closing may free a large file.
  int fd_ = -1;
  std::unique_lock<FairSharedMutex> lock_;
  struct stat status_ {};
  bool has_id_ = false;
  bool leaves_no_gap_ = false;  // True for a write or allocation that starts within the file or at its end.
  HoleRule hole_rule_ = HoleRule::kCount;
  std::optional<uint64_t> holes_mib_;  // The size of the holes, as stored on the file. Empty if it was not read.
  QuotaCharge before_;
  uint32_t label_ = kWholeVolume;
  QuotaReservation growth_;
  QuotaReservation* room_ = &growth_;
};

// Keeps the quota ledger up to date across a write. A write that adds no blocks takes the inode's lock in shared mode,
// so such writes run in parallel. Any other write uses a CountedInode.
class CountedWrite {
 public:
  // Call this at most once, before the write. An empty `offset` means an append. Fails with EDQUOT if a limit does not
  // allow the write.
  Result<void> admit(QuotaLedger& ledger, int fd, std::optional<uint64_t> offset, uint64_t size);
  // Call this after the write and before reading the file's attributes, because it may change the ctime.
  void end() { growth_.reset(); }

 private:
  std::shared_lock<FairSharedMutex> overwrite_;
  std::optional<CountedInode> growth_;
};

}  // namespace voldfs::store
