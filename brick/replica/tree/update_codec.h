#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/tree/copy_source.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// The key and the attributes of an inode on the primary, just after a change.
struct PostImage {
  InodeKey key;
  InodeStat stat{};
};
static_assert(sizeof(PostImage) == 80);

// An update, which describes one change that the primary has made to its disk. RecordingDisk encodes it, and the
// UpdateApplier of each secondary decodes and repeats it.
//
// An update names a system call and its arguments, with inode keys (the ids of inodes on all replicas) in place of
// descriptors. It also contains the post-images of the affected inodes, which are their attributes after the change.
// From them, a secondary sets what depends on the primary's clock and caller, such as the mtime and the owner, and
// checks that its own outcome is the same.
//
// docs/reference/replica-updates.md has the encoding, and says which fields each operation uses.
struct TreeUpdate {
  enum class Op : uint8_t {
    kCreate = 1,
    kCreateWithState = 2,  // Links a file that was created with O_TMPFILE, and carries its InodeState.
    kLink = 3,
    kUnlink = 4,
    kRename = 5,
    kSetStat = 6,  // Sets the mode or the times, according to `offset`.
    kSetOwner = 7,
    kSetFlags = 8,
    kSetXattr = 9,
    kRemoveXattr = 10,
    kWrite = 11,
    kTruncate = 12,
    kAllocate = 13,
    kFailedCall = 14,  // Replicates the side effects of a system call that has failed.
    kStore = 15,       // Replicates a store into a memory-mapped file.
    kCopy = 16,        // A write whose data each replica reads from `source` on its own disk.
    kClone = 17,       // Appends `source` to the file by sharing its blocks. `argument` is CloneRange::reserved_bytes.
  };

  // The values of `offset` in a kSetStat, where 0 stands for chmod(2). kOnlyChecks changes nothing, and only checks the
  // post-image. kSetsTimes stands for utimensat(2). kAdopts is sent only by release 0.4.0, and means that the primary
  // has adopted files from its brick, so that the secondary must be healed.
  static constexpr uint64_t kOnlyChecks = 1, kSetsTimes = 2, kAdopts = 3;
  // The bits of `offset` in a kSetOwner. They say which id the call has left unchanged.
  static constexpr uint64_t kKeepsUid = 1, kKeepsGid = 2;

  Op op = Op::kSetStat;
  uint32_t argument = 0;
  uint64_t offset = 0, size = 0;
  std::vector<PostImage> inodes{};
  std::string name{}, new_name{};
  std::span<const std::byte> data{};  // The bytes are borrowed.
  CopySource source{};                // Only for kCopy and kClone, which have no data. A kClone has no digest.

  bool has_source() const { return op == Op::kCopy || op == Op::kClone; }
};

// Encodes everything except `update.data`. The complete update is the result followed by the data, which saves a copy
// of the data.
std::vector<std::byte> encode_update_head(const TreeUpdate& update);
// Decodes and validates an update, so the result has the post-images and names that its operation requires. Its `data`
// points into `bytes`. Fails with EBADMSG if the update is malformed.
Result<TreeUpdate> decode_update(std::span<const std::byte> bytes);
// Returns the source range of an encoded kCopy or kClone, or nullopt for any other or malformed update.
std::optional<FileRange> copied_range(std::span<const std::byte> update);
// Returns the work that an encoded update makes a secondary do with its own copy of another file.
CopyWork copy_work_of(std::span<const std::byte> update);

}  // namespace voldfs::replica
