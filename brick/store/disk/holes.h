#pragma once

#include <cstdint>

// Where a file has no blocks. Any thread.
namespace voldfs::store {

// The bytes of the range that are neither written nor preallocated. What cannot be told counts as such.
uint64_t unallocated_bytes(int fd, uint64_t offset, uint64_t size);

// Whether st_blocks on this file system includes what has just been written. ZFS adds that seconds later.
bool has_prompt_block_counts(int fd);

}  // namespace voldfs::store
