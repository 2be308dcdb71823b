#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/log/dirty_cell.h"

namespace voldfs::replica {

// The regions that may have changed since the last checkpoint, each synced before its first change. The file is a table
// that is overwritten in place, so a full disk can write it. Free slots have checksums too, so no damage can pass for
// the end of the log. An epoch is the time between the begins of two checkpoints. Any thread.
class DirtyLog {
 public:
  // Writes an empty table for a disk of this size. Returns its number of slots.
  static Result<uint64_t> create(int folder, uint64_t disk_bytes);
  // A damaged table stands for the whole tree. Inodes from `first_new` on need no records.
  static Result<std::unique_ptr<DirtyLog>> open(int folder, uint64_t slots, const InodeKey& first_new);

  // As in Journal.
  bool is_covered(std::span<const Item> items) { return use_all(items, true); }
  bool has_records(std::span<const Item> items) { return use_all(items, false); }
  Result<void> cover(std::span<const Item> items);
  std::vector<Item> widen(std::span<const Item> items) const;

  // Returns the number of the new epoch. Records that were found by open() have been used in none.
  uint64_t begin_epoch(const InodeKey& first_new);
  // Discards the records that were last used before `epoch`.
  Result<void> retire_before(uint64_t epoch);
  std::vector<Region> regions() const;

 private:
  struct Record {
    uint64_t slot = 0;
    uint64_t epoch = 0;  // of its last use
    bool is_synced = false;
    uint64_t changes = 0;  // in that epoch, as count_change() counts them
  };
  struct ChangeCounter {
    uint64_t tag = 0;   // of a narrowest cell and an epoch
    uint32_t name = 0;  // a hash of the last one that was counted
    uint8_t changes = 0;
  };

  DirtyLog(unique_fd file, uint64_t slots, const InodeKey& first_new);
  Result<void> load();
  Result<void> flush(bool with_sync) REQUIRES(write_mutex_);
  bool use_all(std::span<const Item> items, bool are_changed);
  Record* use(const DirtyCell& cell) REQUIRES(mutex_);
  void count_change(const DirtyCell& cell, std::string_view name, Record& record) REQUIRES(mutex_);
  DirtyCell choose(const DirtyCell& cell) const REQUIRES(mutex_);
  uint8_t level_for_inodes(const DirtyCell& cell) const REQUIRES(mutex_);
  uint8_t level_for_data(const DirtyCell& cell) const REQUIRES(mutex_);
  // Those of the cell's kind and inode.
  auto records_beside(const DirtyCell& cell) const REQUIRES(mutex_) {
    return std::pair(records_.lower_bound({cell.kind, cell.inode}),
                     records_.upper_bound({cell.kind, cell.inode, UINT8_MAX}));
  }
  Record& insert(const DirtyCell& cell) REQUIRES(mutex_);

  const unique_fd file_;
  const uint64_t slots_;
  Mutex<LockLevel::kAboveLeaf> write_mutex_;  // held across writes and syncs
  mutable Mutex<LockLevel::kLeaf> mutex_;
  InodeKey first_new_ GUARDED_BY(mutex_);
  uint64_t epoch_ GUARDED_BY(mutex_) = 1;
  std::map<DirtyCell, Record> records_ GUARDED_BY(mutex_);
  std::vector<ChangeCounter> change_counters_ GUARDED_BY(mutex_);
  std::vector<uint64_t> free_slots_ GUARDED_BY(mutex_);
  std::map<uint64_t, DirtyCell> unwritten_ GUARDED_BY(mutex_);  // by slot
};

}  // namespace voldfs::replica
