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

// The regions that have changed on this replica, in order. Each record carries the newest position from before its
// change. The log is a sequence of numbered blocks, in segments that share one file. A reader gets an error for a block
// that was overwritten, lost or damaged, so writing cannot fail. Any thread.
class ChangeLog {
 public:
  // Where the log is in its file. The owner stores it, and what was appended after it is dropped at the next open().
  struct Layout {
    uint64_t segment_blocks = 0;
    uint64_t segments_max = 0;
    uint64_t first_segment = 0;
    std::deque<uint64_t> slots{};  // for each segment from the first on, its place in the file
    uint64_t first_block = 0, end_block = 0;
    Position last_tag{};  // of the last record
    uint64_t records = 0;
  };
  // The records from `block` on that were appended at `since` or later.
  struct Cursor {
    uint64_t block = 0;
    Position since{};
  };

  // Preallocates an empty log for a disk of this size.
  static Result<Layout> create(int folder, uint64_t disk_bytes);
  static Result<std::unique_ptr<ChangeLog>> open(int folder, Layout layout);

  void append(const Region& region);
  // The replica has reached `position`.
  void advance(const Position& position);
  // Ends the present block, which makes its records readable. Returns the number of the next one.
  uint64_t seal();
  Result<Layout> sync();
  // Lets the segments before `position` be reused.
  void release_before(const Position& position);

  // These fail with ERANGE if the log does not reach back that far, and with EBADMSG if it is damaged.
  Result<Cursor> find(const Position& since) const;
  // The regions of one sealed block. Moves the cursor to the next.
  Result<std::vector<Region>> read(Cursor& cursor) const;
  // Counts all records that there have ever been if the log does not reach back that far.
  uint64_t count_since(const Position& since) const;

 private:
  struct Block {
    Position tag_before;  // of the last record before the block
    uint64_t records_before = 0;
    std::vector<std::pair<Position, Region>> records{};
  };

  ChangeLog(unique_fd file, Layout layout);
  Result<Block> load(uint64_t number) const;
  void begin_block() REQUIRES(mutex_);
  void write_open_block() REQUIRES(mutex_);
  void add_segment() REQUIRES(mutex_);
  uint64_t drop_first_segment() REQUIRES(mutex_);
  BlockAddress address_of(uint64_t number) const REQUIRES(mutex_);

  const unique_fd file_;
  // Held across writes into the page cache, but not across reads or syncs.
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Layout layout_ GUARDED_BY(mutex_);
  Position position_ GUARDED_BY(mutex_);
  VarintWriter open_block_ GUARDED_BY(mutex_), record_ GUARDED_BY(mutex_);
  bool has_open_records_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
