#pragma once

#include <cstdint>

// Where a file has no blocks. Any thread.
namespace voldfs::store {

// The bytes of the range that are neither written nor preallocated. What cannot be told counts as such.
uint64_t unallocated_bytes(int fd, uint64_t offset, uint64_t size);

// Returns `allocated`, the bytes that st_blocks gives for a regular file, without those beyond its `size`. XFS
// preallocates there while a file grows, which would hide the file's holes. `fd` may have O_PATH.
uint64_t allocated_within_size(int fd, uint64_t size, uint64_t allocated);

// Whether st_blocks on this file system includes what has just been written. ZFS adds that seconds later.
bool has_prompt_block_counts(int fd);

}  // namespace voldfs::store
