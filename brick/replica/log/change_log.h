#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/log/region.h"
#include "brick/replica/log/varint.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// The change log of a replica: the regions (names, attributes and byte ranges, but no file data) that have changed in
// its copy of the files, in order. A heal, which brings an outdated replica up to date, reads the logs of both replicas
// to learn what it has to compare.
//
// Each record has a tag, which is the position in the stream of updates that the replica had reached before the change.
// Tags never decrease, so the log can be searched by position. The records are packed into numbered, checksummed
// blocks. The blocks are grouped into segments, which share the file `.voldfs/replica/changes`. When the file cannot
// grow, the oldest segment is overwritten.
//
// Journal owns the log. For each update it calls append() and advance(), and at each checkpoint (a periodic sync of the
// file system) it calls sync() and stores the returned Layout. A reader calls seal() and find(), and then read() until
// the cursor reaches the block number that seal() returned.
//
// Appending never fails, so that a full or bad disk does not stop updates here. Instead, a reader gets an error for a
// block that was overwritten, lost or damaged, and the heal then compares everything. Any thread may call any method.
class ChangeLog {
 public:
  // Describes where the log is located in its file. The owner stores the layout and passes it to the next open(), which
  // drops all records that were appended after the layout was taken.
  struct Layout {
    uint64_t segment_blocks = 0;              // The number of blocks in a segment.
    uint64_t segments_max = 0;                // The number of segments to which the file may grow.
    uint64_t first_segment = 0;               // The number of the oldest segment.
    std::deque<uint64_t> slots{};             // The place in the file of each segment, starting with the oldest.
    uint64_t first_block = 0, end_block = 0;  // The readable blocks are [first_block, end_block).
    Position last_tag{};                      // The tag of the last record.
    uint64_t records = 0;                     // The number of records that were ever appended.
  };
  // A reader's place in the log. It selects the records from `block` on whose tag is `since` or later.
  struct Cursor {
    uint64_t block = 0;
    Position since{};
  };

  // Preallocates an empty log in the directory `folder`, sized for a disk of `disk_bytes`.
  static Result<Layout> create(int folder, uint64_t disk_bytes);
  static Result<std::unique_ptr<ChangeLog>> open(int folder, Layout layout);

  // Adds a record, tagged with the highest position that was passed to advance(). The record stays in memory until its
  // block is full or sealed.
  void append(const Region& region);
  // Notes that the replica has reached `position`, which becomes the tag of the following records.
  void advance(const Position& position);
  // Writes the current block to the file, without syncing it. Returns the number of the next block, which marks the end
  // of the records so far.
  uint64_t seal();
  // Seals and syncs the log, and returns the layout of the durable part. If the sync fails, all records are dropped.
  Result<Layout> sync();
  // Frees the segments that contain only records from before `position`, except that a few segments always stay.
  void release_before(const Position& position);

  // Returns a cursor for the changes that were made after the replica reached `since`. This method and read() fail with
  // ERANGE if the log does not reach back far enough, and with EBADMSG if it is damaged.
  Result<Cursor> find(const Position& since) const;
  // Returns the selected regions of one sealed block, and moves the cursor to the next block.
  Result<std::vector<Region>> read(Cursor& cursor) const;
  // Returns the number of records whose tag is `since` or later. If the log does not reach back that far, it returns
  // the number of all records that were ever appended.
  uint64_t count_since(const Position& since) const;

 private:
  struct Block {
    Position tag_before;  // The tag of the last record before this block.
    uint64_t records_before = 0;
    std::vector<std::pair<Position, Region>> records{};  // Each record is a tag and a region.
  };

  ChangeLog(unique_fd file, Layout layout);
  // Reads and decodes a block. The number layout_.end_block refers to the block that is being filled.
  Result<Block> load(uint64_t number) const;
  void begin_block() REQUIRES(mutex_);
  void write_open_block() REQUIRES(mutex_);
  void add_segment() REQUIRES(mutex_);
  uint64_t drop_first_segment() REQUIRES(mutex_);  // Returns the place in the file that has become free.
  BlockAddress address_of(uint64_t number) const REQUIRES(mutex_);

  const unique_fd file_;
  // The mutex is held across writes into the page cache, but not across reads or syncs.
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Layout layout_ GUARDED_BY(mutex_);
  Position position_ GUARDED_BY(mutex_);  // The tag of the next record.
  // These are the block that is being filled, and a scratch buffer for one record.
  VarintWriter open_block_ GUARDED_BY(mutex_), record_ GUARDED_BY(mutex_);
  bool has_open_records_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
