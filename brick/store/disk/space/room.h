#pragma once

#include <sys/statvfs.h>

#include <cstdint>

#include "brick/base/id.h"

namespace voldfs::store {

// The space that a primary's secondaries have.
struct Room {
  uint64_t bytes = 0, bytes_free = 0, inodes = 0, inodes_free = 0;  // free: for users
  Id file_system{};  // the lowest of their mounted_file_system_id(); none: unknown
};

// Puts the blocks of `room` into `disk` if they are nearer to `min_free_percent`, and likewise its inodes.
void take_fuller(struct statvfs& disk, const Room& room, uint32_t min_free_percent);

// Returns whether the file has blocks of its own for the whole range, written or preallocated. Blocks that it shares
// with a clone do not count. The result is also false if that cannot be told.
bool is_allocated(int fd, uint64_t offset, uint64_t size);

}  // namespace voldfs::store
