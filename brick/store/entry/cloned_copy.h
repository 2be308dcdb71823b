#pragma once

#include <cstdint>

#include "brick/base/result.h"

namespace voldfs::store {

// Performs as much of a copy_file_range(2) as possible by sharing blocks, for the option `brick.reflink-copies`.
// Returns the number of bytes at the start of the range that are done. The caller has to copy the rest, which is
// everything if the replicas cannot clone, if the range is short or unaligned, or if it does not lie behind the end of
// `to`. That copy also reports any error of the arguments. The function fails only if the source cannot be synced. It
// blocks, and uses the calling thread's Disk and credentials.
Result<uint64_t> copy_by_cloning(int from, uint64_t from_offset, int to, uint64_t to_offset, uint64_t size);

}  // namespace voldfs::store
