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

// The dirty-region log of a replica, which serves the same purpose as the write-intent bitmap of a RAID. It lists
// coarse regions of the replica's files that may have changed since the last checkpoint, that is, since the file system
// was last synced. A region's record is synced before the region first changes. So after a crash, only the listed
// regions and the inodes that were created since the checkpoint have to be compared with another replica.
//
// An item is what one update changes: a name, attributes or a byte range. Each item falls into one or more cells
// (DirtyCell), which are aligned ranges of inodes or of one file's bytes. A cell of a higher level is wider. A record
// stores one cell, and the record's region is the part of the files that this cell stands for.
//
// Journal owns the log. Before each change it calls is_covered(), and cover() if the answer is no. When a checkpoint
// starts it calls begin_epoch(), and when the checkpoint is complete it calls retire_before(). An epoch is the time
// between the starts of two checkpoints.
//
// A new record costs a sync, and a wide record costs reads after a crash. The log therefore starts with narrow records,
// and chooses wider ones where it sees many changes close together, or when it runs out of slots.
//
// The file `.voldfs/replica/dirty` is a table with a fixed number of slots, each of which has space for one record. The
// table is overwritten in place, so it can be written on a full disk. Free slots have checksums too, so damage cannot
// be mistaken for a free slot. Any thread may call any method.
class DirtyLog {
 public:
  // Writes an empty table in the directory `folder`, sized for a disk of `disk_bytes`. Returns the number of slots.
  static Result<uint64_t> create(int folder, uint64_t disk_bytes);
  // Loads the table. If it is damaged, everything counts as dirty. Keys, the ids of inodes, increase as inodes are
  // created. Inodes whose key is `first_new` or higher were created after the last checkpoint, and need no records.
  static Result<std::unique_ptr<DirtyLog>> open(int folder, uint64_t slots, const InodeKey& first_new);

  // Returns true if synced records cover all items, and keeps these records alive for the current epoch. It counts the
  // items as changed, which affects the width of later records. It never waits for the disk.
  bool is_covered(std::span<const Item> items) { return use_all(items, true); }
  // Works like is_covered(), but does not count the items as changed. Use it if no change is about to follow.
  bool has_records(std::span<const Item> items) { return use_all(items, false); }
  // Writes and syncs the records that the items are missing. Concurrent calls share a sync.
  Result<void> cover(std::span<const Item> items);
  // Returns the items, followed by the ranges that a sequential writer is expected to change next. Passing the result
  // to cover() saves later syncs. The method itself adds no records.
  std::vector<Item> widen(std::span<const Item> items) const;

  // Starts an epoch and returns its number. From now on, only inodes from `first_new` on need no records. The records
  // that open() has loaded belong to epoch 0 until they are used again, so retire_before() discards them like any other
  // unused record.
  uint64_t begin_epoch(const InodeKey& first_new);
  // Discards the records that were last used before `epoch`.
  Result<void> retire_before(uint64_t epoch);
  // Returns the regions of all records.
  std::vector<Region> regions() const;

 private:
  struct Record {
    uint64_t slot = 0;
    uint64_t epoch = 0;  // The epoch in which the record was last used.
    bool is_synced = false;
    uint64_t changes = 0;  // The number of distinct changes that the record has covered in that epoch.
  };
  // An entry of a small hash table that remembers which cells have changed in this epoch. With it, count_change()
  // recognizes a repeated change.
  struct ChangeCounter {
    uint64_t tag = 0;   // A hash of a narrowest cell and an epoch.
    uint32_t name = 0;  // A hash of the last name that changed in the cell, or 0.
    uint8_t changes = 0;
  };

  DirtyLog(unique_fd file, uint64_t slots, const InodeKey& first_new);
  Result<void> load();
  // Writes the slots in unwritten_. New records become usable only if `with_sync` is set.
  Result<void> flush(bool with_sync) REQUIRES(write_mutex_);
  // Calls use() for all cells of the items, and returns true if each has a synced record. With `are_changed`, it also
  // calls count_change().
  bool use_all(std::span<const Item> items, bool are_changed);
  // Returns the record that covers the cell in this epoch, or null if there is none. The record counts as used in this
  // epoch.
  Record* use(const DirtyCell& cell) REQUIRES(mutex_);
  // Increments `record.changes`, unless the change repeats the previous one in this cell and epoch. `name` is the
  // directory entry that changes, if any.
  void count_change(const DirtyCell& cell, std::string_view name, Record& record) REQUIRES(mutex_);
  // Returns the cell to record for a change in `cell`, which is that cell or a wider one.
  DirtyCell choose(const DirtyCell& cell) const REQUIRES(mutex_);
  // These methods return the level for a new record. For inodes, it grows with the number of recent changes nearby. For
  // data, it grows with the number of separate ranges that are recorded for the file.
  uint8_t level_for_inodes(const DirtyCell& cell) const REQUIRES(mutex_);
  uint8_t level_for_data(const DirtyCell& cell) const REQUIRES(mutex_);
  // Returns a pair of iterators over the records that have the same `kind` and `inode` as `cell`. For data, these are
  // all records of the same file.
  auto records_beside(const DirtyCell& cell) const REQUIRES(mutex_) {
    return std::pair(records_.lower_bound({cell.kind, cell.inode}),
                     records_.upper_bound({cell.kind, cell.inode, UINT8_MAX}));
  }
  Record& insert(const DirtyCell& cell) REQUIRES(mutex_);

  const unique_fd file_;
  const uint64_t slots_;
  Mutex<LockLevel::kAboveLeaf> write_mutex_;  // This lock is held across writes and syncs, and is taken before mutex_.
  mutable Mutex<LockLevel::kLeaf> mutex_;
  InodeKey first_new_ GUARDED_BY(mutex_);
  uint64_t epoch_ GUARDED_BY(mutex_) = 1;
  std::map<DirtyCell, Record> records_ GUARDED_BY(mutex_);
  std::vector<ChangeCounter> change_counters_ GUARDED_BY(mutex_);
  std::vector<uint64_t> free_slots_ GUARDED_BY(mutex_);
  // This maps the number of each slot that still has to be written, or synced, to its new content.
  std::map<uint64_t, DirtyCell> unwritten_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
