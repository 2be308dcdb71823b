#pragma once

#include <cstdint>

#include "brick/base/result.h"

// Reflinks let two files share blocks until one of them is written (see ioctl_ficlonerange(2)). These calls block, and
// any thread may make them.
namespace voldfs {

// The file systems on which voldfs creates reflinks. It relies on the order in which these two make changes durable.
// The values are sent between replicas.
enum class Reflinks : uint8_t { kNone = 0, kXfs = 1, kBtrfs = 2 };

// Returns kNone also for an xfs that was created without reflinks, and if the file system cannot be queried. `fd` must
// not have O_PATH.
Reflinks reflinks_of(int fd);

// The offsets of a clone must be multiples of the file system's block size, which is normally this. So must its size,
// unless the range ends at the end of the source.
inline constexpr uint64_t kCloneAlignment = 4096;

// Makes `size` bytes of `to` share the blocks of `from`. It first writes the source's dirty pages to the disk. After a
// failure, a part of the range may have been cloned.
// REQUIRES: size != 0
Result<void> clone_blocks(int from, uint64_t from_offset, int to, uint64_t to_offset, uint64_t size);

}  // namespace voldfs
