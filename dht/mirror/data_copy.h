#pragma once

#include <atomic>
#include <deque>

#include "dht/mirror/transfer.h"

namespace voldfs::dht {

// Gives a live file of a mirror the data of a file in the goal, one portion at a time. It compares hashes of blocks
// first, and fetches only the blocks that differ. It relies on nothing that the live file claims about itself, so it
// can be repeated after any crash.
//
// A snapshot does not record where each hole starts. If the source's file is sparse, every block of zeros therefore
// becomes a hole. One thread at a time may use an instance.
class DataCopy {
 public:
  // `live` has the attributes that the file has now. `ranges` are the bytes that may differ, in ascending order. Those
  // before `offset` are skipped. The transfer and `source` must outlive the copy.
  DataCopy(Transfer& transfer, const SnapshotObject& source, Entry live, const std::vector<wire::Range>& ranges,
           uint64_t offset);

  // Compares about `bytes` further bytes. `file` is the live file, opened for reading, and for writing unless the
  // transfer is a verification.
  Result<void> advance(const OpenFilePtr& file, uint64_t bytes);

  bool is_done() const { return is_done_; }
  // The data before this offset is complete.
  uint64_t offset() const { return ranges_.empty() ? source_.attr.size : ranges_.front().offset; }
  uint64_t bytes_left() const { return bytes_left_; }
  bool has_changed() const { return has_changed_; }

 private:
  enum class Action : uint8_t { kNone, kFetch, kZero };

  // Sets the size if that has to happen before the data is written.
  Result<void> begin();
  Result<void> set_size();
  Result<void> punch(wire::Range range);
  // Drops the ranges before `offset`, rounded down to a block.
  void skip_to(uint64_t offset);
  // Skips what is a hole in both files.
  Result<void> skip_holes();
  // Removes about `bytes` from the ranges, and returns them in pieces whose hashes one query returns.
  std::vector<wire::Range> take_pieces(uint64_t bytes);
  // Returns the offset of the live file's next data, or UINT64_MAX.
  Result<uint64_t> next_live_data(uint64_t offset) const;

  Result<void> update(wire::Range piece);
  Result<std::vector<uint64_t>> source_hashes(wire::Range piece) const;
  // Returns no hashes if the live file has only a hole there.
  Result<std::vector<uint64_t>> live_hashes(wire::Range piece) const;
  Action action_for(uint64_t offset, uint64_t wanted, std::optional<uint64_t> live) const;
  Result<void> fetch(wire::Range range);
  Result<void> make_zero(wire::Range range);
  Result<void> write(uint64_t offset, std::span<const std::byte> data);

  Transfer& transfer_;
  Volume& volume_;
  const SnapshotObject& source_;
  const Entry live_;
  // The live file has no data of its own from here on.
  const uint64_t live_end_;
  std::deque<wire::Range> ranges_;
  uint64_t bytes_left_ = 0;
  bool has_started_ = false, is_done_ = false;
  // It is set only during advance(), whose threads also share the next two members.
  OpenFilePtr file_;
  std::atomic<bool> has_changed_ = false, has_full_size_ = false;
};

}  // namespace voldfs::dht
