#pragma once

#include <sys/types.h>

#include <cstdint>

#include "brick/base/result.h"

// Blocks that a file shares with another one through a reflink. Overwriting such a block takes a new one, so it counts
// as allocated in st_blocks, but is no space for the file's writes. Any thread may call these functions.
namespace voldfs {

// Unsharing copies the data, so a single call does it for at most this many bytes.
inline constexpr uint64_t kUnshareBytesMax = uint64_t{16} << 20U;

// Returns the offset of the first shared byte in [begin, end), or `end` if there is none. A file system without FIEMAP
// counts as sharing nothing. After any other error, the rest of the range counts as shared.
uint64_t next_shared(int fd, uint64_t begin, uint64_t end);

// Returns how many of the file's bytes are in shared blocks. btrfs reports an extent as shared even if the other file
// uses a different part of it.
Result<uint64_t> count_shared_bytes(int fd);

// Returns how many bytes of the file `fd` are in the same blocks as the bytes `distance` further on in `other`.
Result<uint64_t> count_common_bytes(int fd, int other, uint64_t distance);

// Returns whether fallocate(2) with this mode can give the file blocks of its own in place of shared ones. That
// requires XFS, and a mode that keeps the data. btrfs takes a new block for every overwrite anyway.
bool can_unshare(int fd, int mode);

// Works like fallocate(2), and also unshares the range if can_unshare() and if `size` is at most kUnshareBytesMax.
int fallocate_unshared(int fd, int mode, off_t offset, off_t size);

}  // namespace voldfs
