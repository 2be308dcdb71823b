#pragma once

#include <cstdint>

#include "brick/store/disk/calls/disk.h"

namespace voldfs::store {

// Whether the file system of `fd` is all but sure to take `bytes` more from any user, and to keep `min_free_percent` of
// its blocks free. False under a quota, and wherever that cannot be told, as on ZFS. btrfs only estimates its free
// space, and has to be at least half empty.
bool is_sure_to_take(int fd, uint64_t bytes, uint32_t min_free_percent);

// Has btrfs overwrite the file in place, which needs no room and gives up its checksums. That works only on an empty
// file, and other file systems need nothing.
void disable_copy_on_write(int fd, Disk& disk = Disk::plain());

}  // namespace voldfs::store
