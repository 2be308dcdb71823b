#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <shared_mutex>

#include "brick/base/result.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/fair_shared_mutex.h"

namespace voldfs::store {

// The blocks and inodes that a brick keeps for link stubs, directories and records (disk-format.md, "The reserve").
//
// Placeholder files occupy the reserve, so nobody who fills the disk can use it. On a full disk each operation on names
// runs under a Loan, which frees a small part and afterwards occupies again what the operation has left.
//
// Only ext4 and XFS have a reserve. On btrfs and ZFS a preallocated file keeps no room for metadata.
//
// Any thread. Lock order: gate_ comes before every other lock of the store.
class Reserve {
 public:
  enum class Purpose : std::uint8_t {
    kNewName,  // leaves the last eighth of the reserve
    kUpkeep,   // removes names, or completes what has begun: may use all of it
  };
  struct Amount {
    uint64_t bytes = 0, inodes = 0;
  };

  static constexpr unsigned kFailuresMax = 2;  // that a Loan is told of

  // Makes room for one operation of the calling thread, which may also use ext4's blocks for root meanwhile. There is
  // one loan at a time.
  class Loan {
   public:
    // `failures`: how often the operation has met ENOSPC already. Each failure doubles the loan.
    Loan(Reserve& reserve, Purpose purpose, unsigned failures);
    ~Loan();
    Loan(const Loan&) = delete;
    Loan& operator=(const Loan&) = delete;
    Loan(Loan&&) = delete;
    Loan& operator=(Loan&&) = delete;

   private:
    Reserve& reserve_;
    std::unique_lock<FairSharedMutex> gate_;
    CallerScope scope_;
    Amount before_;
  };

  // `dot`: a descriptor of `.voldfs`, which outlives this object. Changes nothing on the disk.
  explicit Reserve(int dot);

  bool is_supported() const { return headroom_blocks_ != 0; }
  // Whether an operation on names needs a loan now. Costs one statfs(2).
  bool is_needed() const;
  // Whoever allocates for users holds this, so that a loan goes to its borrower alone.
  std::shared_lock<FairSharedMutex> exclude_loans() { return std::shared_lock(gate_); }

  // Grows the reserve towards its target, out of the room that is free for users. One thread at a time.
  void refill();

  Amount held() const { return {bytes_.load(), inodes_.load()}; }
  Amount target() const { return {target_bytes_.load(), target_inodes_.load()}; }

 private:
  // REQUIRES for these: gate_ is held, exclusively or by refill().
  Result<void> load();
  Result<void> grow_to_target();
  Result<void> lend(Purpose purpose, unsigned failures);
  Result<void> take_back(const Amount& before);
  Result<void> grow_blocks(uint64_t bytes);
  Result<void> shrink_blocks(uint64_t bytes);
  Result<void> grow_inodes(uint64_t inodes);
  Result<void> shrink_inodes(uint64_t inodes);
  void report(const Result<void>& result);

  const int dot_;
  uint64_t block_size_ = 1, headroom_blocks_ = 0, headroom_inodes_ = 0;  // constant after construction

  FairSharedMutex gate_;
  std::atomic<uint64_t> loan_sequence_ = 0;  // odd while a loan is out
  std::atomic<uint64_t> bytes_ = 0, inodes_ = 0, target_bytes_ = 0, target_inodes_ = 0;
  // Guarded by gate_.
  uint64_t unsynced_bytes_ = 0;  // freed since the last fsync
  bool is_loaded_ = false;
  bool is_used_up_ = false;  // and the log says so
  int last_error_ = 0;       // that the log has
};

}  // namespace voldfs::store
