#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/inode_key.h"

namespace voldfs::store {

inline constexpr char kXattrCloneOrigin[] = "trusted.voldfs.origin";

// Says which part of a live file was cloned into a chunk of a snapshot. It is stored as the attribute
// kXattrCloneOrigin of the chunk's file. In a replica set, a heal needs it after a power loss, and SharedSpace needs it
// to count the blocks that the chunk still shares.
struct CloneOrigin {
  InodeKey file;                // It is empty if the brick had no replicas.
  uint64_t begin = 0, end = 0;  // The range in that file.
  // The bytes of the range that the change which caused the clone has left alone, and which therefore stayed shared.
  uint64_t untouched_bytes = 0;

  // Returns nullopt if the inode has no such attribute. `fd` may have O_PATH.
  static Result<std::optional<CloneOrigin>> of(int fd) {
    CloneOrigin origin;
    const auto size = get_xattr(fd, kXattrCloneOrigin, std::as_writable_bytes(std::span(&origin, 1)));
    if (!size && size.error().code != ENODATA && size.error().code != ERANGE) return fail(size.error());
    const bool is_valid = size == sizeof origin && origin.begin < origin.end && origin.end <= INT64_MAX;
    return is_valid ? std::optional(origin) : std::nullopt;
  }
};
static_assert(sizeof(CloneOrigin) == 40);

}  // namespace voldfs::store
