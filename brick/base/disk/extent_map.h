#pragma once

#include <cstdint>
#include <functional>

#include "brick/base/result.h"

namespace voldfs {

// A range of a file that has blocks, either written or preallocated.
struct MappedExtent {
  uint64_t begin = 0, end = 0;
  uint64_t shift = 0;      // Adding this to an offset in the range gives its address on the disk, modulo 2^64.
  bool is_shared = false;  // Another file, or another range of this file, has the same blocks.
};

// Calls `visit` in order for the parts of [begin, end) that have blocks, until it returns false. Fails with the error
// of FIEMAP, which is EOPNOTSUPP or ENOTTY on a file system without it.
Result<void> walk_extent_map(int fd, uint64_t begin, uint64_t end,
                             const std::function<bool(const MappedExtent&)>& visit);

}  // namespace voldfs
