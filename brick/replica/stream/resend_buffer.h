#pragma once

#include <deque>
#include <initializer_list>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/replica/tree/copy_source.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// Holds the newest records of the replication stream in memory, in their wire format. Each record has a position, which
// consists of the primary's term (election number) and a consecutive index. A secondary that has merely fallen behind,
// for example after a reconnect, can continue from this buffer and needs no heal (a comparison of the files).
//
// Each replica with data has one buffer, in its LocalCopy. On the primary, the Sequencer appends records, and each
// sending thread calls find() once and then read() repeatedly with its own Cursor. A secondary appends the records that
// it has applied, so that it can relay them, or serve them after it has been elected. trim() frees the records that all
// replicas have applied.
//
// Records are stored in chunks of kChunkBytes, and their bytes never change. A sender can therefore pass them to the
// socket without a copy and without holding the lock. append() never waits: when the buffer has kChunksMax chunks, it
// drops the oldest one. Any thread may call any method.
class ResendBuffer {
  struct Chunk;

 public:
  // A reader's place between two records.
  struct Cursor {
    uint64_t chunk = 0;  // The chunk's number, counted since the buffer was created.
    size_t offset = 0;   // The byte offset of the next record in that chunk.
    uint64_t index = 0;  // The index of the record before the cursor.
  };

  // A run of whole records. The bytes stay valid while the slice exists, even if the buffer drops the chunk.
  struct Slice {
    std::span<const std::byte> bytes;
    std::shared_ptr<const Chunk> owner;
    bool has_more = false;  // True if further records follow in the buffer.
  };

  explicit ResendBuffer(Position last) { reset(last); }

  // Drops all records. The next record must follow `last`.
  void reset(Position last);

  // Appends the concatenation of `parts`, which must form one record of at most kChunkBytes with the next index. If the
  // record tells the secondaries to copy data between files, `copied` describes that. It counts toward
  // the buffer's limits, because copying is as much work for a secondary as writing.
  void append(Position position, std::initializer_list<std::span<const std::byte>> parts, const CopyWork& copied = {});

  // Frees the chunks whose records all precede `index`.
  void trim(uint64_t index);

  // Returns where a replica at `position` continues. Returns nullopt if the buffer does not contain the position, for
  // example because it is too old, or because the record with that index belongs to another term.
  std::optional<Cursor> find(Position position) const;

  // Like find(), but does not check the term. Use it only for a replica that is known to have the same history.
  std::optional<Cursor> find_after(uint64_t index) const;

  // Returns the next records (up to about kSliceBytes), and advances `cursor` past them. The slice is empty if there
  // are no new records. Returns nullopt if the records have been dropped.
  std::optional<Slice> read(Cursor& cursor) const;

  // Returns the oldest position that find() accepts, which is the one just before the oldest record.
  Position first() const;
  Position last() const;

  // Returns true if a record after `index` copies or clones data between files.
  bool has_copy_after(uint64_t index) const;
  bool has_clone_after(uint64_t index) const;

  // Returns the total size of the chunks that contain records after `index`.
  size_t bytes_after(uint64_t index) const;

 private:
  // Returns the position of the record with this index, and a cursor just behind that record.
  std::optional<std::pair<Position, Cursor>> locate(uint64_t index) const;
  void add_chunk(Position before) REQUIRES(mutex_);
  void drop_oldest() REQUIRES(mutex_);

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::deque<std::shared_ptr<Chunk>> chunks_ GUARDED_BY(mutex_);  // There is always at least one chunk.
  std::vector<std::shared_ptr<Chunk>> spare_ GUARDED_BY(mutex_);  // Free chunks, kept for reuse.
  uint64_t dropped_ GUARDED_BY(mutex_) = 0;    // The number of chunks dropped, and so the number of chunks_.front().
  uint64_t last_copy_ GUARDED_BY(mutex_) = 0;  // The index of the last record that copies or clones data.
  uint64_t last_clone_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::replica
