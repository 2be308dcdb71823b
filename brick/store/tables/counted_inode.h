#pragma once

#include <sys/stat.h>

#include <shared_mutex>

#include "brick/base/unique_fd.h"
#include "brick/store/tables/name_tally.h"
#include "brick/store/tables/quota_ledger.h"

namespace voldfs::store {

// The inode's `trusted.voldfs.q`. kWholeVolume: it has none.
Result<uint32_t> read_quota_label(int fd);
// Its `trusted.voldfs.qn`. A damaged one reads as none.
Result<std::vector<NameTally::Share>> read_name_shares(int fd);
// What something that is no directory counts for. It takes no lock, and changes nothing.
Result<QuotaCharge> read_file_charge(const QuotaLedger& ledger, int fd);

// Encloses every change of what an inode counts for. It locks the inode, measures it before and after, and enters the
// difference into the ledger. So the change may fail or be partial. At its end it may note a file's holes, which moves
// the ctime. It does nothing while quotas are off, or with a null ledger. One thread, which takes no other lock of the
// store meanwhile.
class [[nodiscard]] CountedInode {
 public:
  // Of `name` in `at`, which need not exist, or of `at` if the name is empty. Both outlive this object.
  CountedInode(QuotaLedger* ledger, int at, const char* name = "");
  ~CountedInode();  // keeps errno
  CountedInode(const CountedInode&) = delete;
  CountedInode& operator=(const CountedInode&) = delete;

  explicit operator bool() const { return lock_.owns_lock(); }
  // These three REQUIRE *this.
  int fd() const { return fd_; }
  const struct stat& status() const { return status_; }  // before the change
  uint32_t label() const { return label_; }

  // Call one of them before a file is truncated to this size, or gets blocks for this range. EDQUOT.
  Result<void> admit_size(uint64_t size);
  Result<void> admit_range(uint64_t offset, uint64_t size);
  // The change ends this reservation, which outlives this object.
  void use(QuotaReservation& room) { room_ = &room; }
  // A stub, and a file that is not adopted yet, get no attributes.
  Result<void> set_label(uint32_t label);
  Result<void> set_attribute(const char* name, std::span<const std::byte> value);  // empty: removes it

 private:
  Result<void> begin(int at);
  Result<bool> has_id();
  Result<void> check_quotas_of_other_names();
  uint64_t bytes_within_size() const;
  Result<wire::QuotaUsage> measure(bool renews_holes);
  Result<wire::QuotaUsage> measure_file(bool renews_holes);

  QuotaLedger* const ledger_;
  const char* const name_;
  unique_fd opened_;  // closed after the lock is released, because that may free a large file
  int fd_ = -1;
  std::unique_lock<FairSharedMutex> lock_;
  struct stat status_ {};
  bool has_id_ = false;
  bool leaves_no_gap_ = false;  // The change writes or allocates, and begins within the file or at its end.
  HoleRule hole_rule_ = HoleRule::kCount;
  std::optional<uint64_t> holes_mib_;  // as noted on the file; none: not read
  QuotaCharge before_;
  uint32_t label_ = kWholeVolume;
  QuotaReservation growth_;
  QuotaReservation* room_ = &growth_;
};

// Encloses a write. Those that add no block share the inode's lock, and so run in parallel.
class CountedWrite {
 public:
  // At most once. No `offset`: at the file's end. EDQUOT.
  Result<void> admit(QuotaLedger& ledger, int fd, std::optional<uint64_t> offset, uint64_t size);
  // Call after the write, and before the file's attributes are read.
  void end() { growth_.reset(); }

 private:
  std::shared_lock<FairSharedMutex> overwrite_;
  std::optional<CountedInode> growth_;
};

}  // namespace voldfs::store
