#pragma once

#include <cstdint>

#include "brick/base/result.h"

// Local files with holes. These calls block, and move the descriptors' positions.
namespace voldfs {

// The offset of the first data from `offset` on. UINT64_MAX: there is none.
Result<uint64_t> next_data(int fd, uint64_t offset);

// Copies the data of `from` to the same offsets of `to`. Where `from` has a hole, `to` stays as it is.
Result<void> copy_data_extents(int from, int to);

}  // namespace voldfs
