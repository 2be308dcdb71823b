#pragma once

#include <cstdint>

namespace voldfs::store {

// Whether the file system of `fd` is all but sure to take `bytes` more from any user, and to keep `min_free_percent` of
// its blocks free. False under a quota, and wherever that cannot be told: btrfs and ZFS have limits of their own, and
// only estimate their free space.
bool is_sure_to_take(int fd, uint64_t bytes, uint32_t min_free_percent);

}  // namespace voldfs::store
