#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "brick/base/disk/extents.h"
#include "brick/replica/heal/heal_recorder.h"
#include "brick/replica/heal/quarantine_writer.h"

namespace voldfs::replica {

// Makes the size and data of one file on a heal's target (the replica that is being brought up to date) equal to the
// primary's.
//
// PatchApplier creates a FilePatcher for each patch, which is the primary's description of one inode. It calls
// resize(), and then hash(), write() or clear() for each step. Before each change, the FilePatcher lets the
// QuarantineWriter save the old bytes if they may be valuable, and logs the change through the HealRecorder.
//
// The file is opened for writing only at the first real change. A change moves the mtime and clears the immutable and
// append-only flags, so if has_changed() is true, the caller must restore the attributes. Only the heal's thread uses
// the object.
class FilePatcher {
 public:
  // `buffer` is scratch space of kHealChunkBytes. It and `file` must outlive this object.
  FilePatcher(Tree& tree, HealRecorder& recorder, QuarantineWriter& quarantine_writer, const InodeKey& key,
              const LinkedInode& file, std::span<std::byte> buffer)
      : tree_(tree),
        recorder_(recorder),
        quarantine_writer_(quarantine_writer),
        key_(key),
        file_(file),
        buffer_(buffer) {}

  Result<void> resize(uint64_t size);
  // Writes the data. A short range, which the primary sends without comparing hashes, is skipped if it is already
  // equal.
  Result<void> write(uint64_t offset, std::span<const std::byte> data);
  // Turns the range into a hole or into preallocated space, as `wanted.kind` says.
  Result<void> clear(const Extent& wanted);
  // Returns a hash for each block of kHealBlockBytes in the range, which is at most kHealChunkBytes long. All hashes
  // are 0 if the range is a hole or cannot be read.
  std::vector<uint64_t> hash(uint64_t begin, uint64_t end);

  bool has_changed() const { return has_changed_; }
  uint64_t bytes_read() const { return bytes_read_; }

 private:
  std::span<const std::byte> read(uint64_t begin, uint64_t end);
  // Logs the change and, before the first change, clears the protecting flags and opens writable_.
  Result<void> prepare_change(uint64_t begin, uint64_t end);
  // Runs `change`, and on ZFS works around unreadable data ("rot") at the ends of the range.
  template <class Change>
  Result<void> change_past_rot(uint64_t begin, uint64_t end, Change change);
  Result<void> drop_record_if_rotten(uint64_t offset);

  Tree& tree_;
  HealRecorder& recorder_;
  QuarantineWriter& quarantine_writer_;
  const InodeKey key_;
  const LinkedInode& file_;
  const std::span<std::byte> buffer_;
  unique_fd writable_;
  bool has_changed_ = false;
  uint64_t bytes_read_ = 0;
};

}  // namespace voldfs::replica
