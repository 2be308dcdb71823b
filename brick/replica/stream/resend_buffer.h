#pragma once

#include <deque>
#include <initializer_list>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// The newest records of the stream, as they lie on the wire. A primary sends from it. A secondary keeps it too, so that
// others can continue from it after an election. Any thread.
class ResendBuffer {
  struct Chunk;

 public:
  // Points between two records.
  struct Cursor {
    uint64_t chunk = 0;
    size_t offset = 0;
    uint64_t index = 0;  // of the record before it
  };
  // Whole records. They stay valid while the slice lives.
  struct Slice {
    std::span<const std::byte> bytes;
    std::shared_ptr<const Chunk> owner;
    bool has_more = false;
  };

  explicit ResendBuffer(Position last) { reset(last); }

  // Forgets all records. The next one follows `last`.
  void reset(Position last);
  // The parts make one record of at most kChunkBytes. The bytes that it copies count against every
  // bound, for they are as much work for a secondary.
  void append(Position position, std::initializer_list<std::span<const std::byte>> parts, size_t copied_bytes = 0);
  // Frees records up to `index`, by whole chunks.
  void trim(uint64_t index);

  // Where a replica at `position` continues. Nothing: the position is too old, or of another history.
  std::optional<Cursor> find(Position position) const;
  // The same for one that is known to have this history.
  std::optional<Cursor> find_after(uint64_t index) const;
  // The next records, perhaps none, and advances the cursor. Nothing: they are gone.
  std::optional<Slice> read(Cursor& cursor) const;

  Position first() const;  // the oldest position that find() knows
  Position last() const;
  // Whether a record after `index` copies bytes.
  bool has_copy_after(uint64_t index) const;
  // The memory of the chunks that hold records after `index`.
  size_t bytes_after(uint64_t index) const;

 private:
  // The position with this index, and the place behind it.
  std::optional<std::pair<Position, Cursor>> locate(uint64_t index) const;
  void add_chunk(Position before) REQUIRES(mutex_);
  void drop_oldest() REQUIRES(mutex_);

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::deque<std::shared_ptr<Chunk>> chunks_ GUARDED_BY(mutex_);  // never empty
  std::vector<std::shared_ptr<Chunk>> spare_ GUARDED_BY(mutex_);
  uint64_t dropped_ GUARDED_BY(mutex_) = 0;    // the number of the first chunk
  uint64_t last_copy_ GUARDED_BY(mutex_) = 0;  // index
};

}  // namespace voldfs::replica
