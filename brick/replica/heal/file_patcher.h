#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "brick/base/disk/extents.h"
#include "brick/replica/heal/heal_recorder.h"
#include "brick/replica/heal/quarantine_writer.h"

namespace voldfs::replica {

// Applies the steps of one patch to a file of the target. It writes only what differs. After a change the caller must
// restore the attributes. One thread.
class FilePatcher {
 public:
  // `buffer` has kHealChunkBytes.
  FilePatcher(Tree& tree, HealRecorder& recorder, QuarantineWriter& quarantine_writer, const InodeKey& key,
              const LinkedInode& file, std::span<std::byte> buffer)
      : tree_(tree),
        recorder_(recorder),
        quarantine_writer_(quarantine_writer),
        key_(key),
        file_(file),
        buffer_(buffer) {}

  Result<void> resize(uint64_t size);
  Result<void> write(uint64_t offset, std::span<const std::byte> data);
  // Makes the range a hole, or preallocated.
  Result<void> clear(const Extent& wanted);
  // One for each block. All are 0 if the range is a hole or cannot be read.
  std::vector<uint64_t> hash(uint64_t begin, uint64_t end);

  bool has_changed() const { return has_changed_; }
  uint64_t bytes_read() const { return bytes_read_; }

 private:
  std::span<const std::byte> read(uint64_t begin, uint64_t end);
  Result<void> prepare_change(uint64_t begin, uint64_t end);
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
