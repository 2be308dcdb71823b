#pragma once

#include <array>
#include <string>

#include "brick/base/disk/file_system_trials.h"
#include "brick/base/result.h"

// What can be told of a ZFS dataset without /dev/zfs, which the daemons may not open. Any thread.
namespace voldfs {

bool is_on_zfs(int fd);

// The pool, whose disks and free space all its datasets share. Empty: it is no ZFS, or /proc is missing.
std::string zfs_pool_of(int fd);

// Differs for each time that the dataset is mounted, and is the same in all mount namespaces. Empty: as above.
std::string zfs_mount_stamp(int fd);

// Both set an attribute of `file`, which must have a name, and remove it again. EOPNOTSUPP: the dataset lacks what
// kZfsRequirements says. They pass on other file systems, and where that cannot be told.
Result<void> try_zfs_attributes_in_inode(int dir, int file);
Result<void> try_zfs_attributes_in_log(int dir, int file);

// Without these, a power cut can leave a synced file without its id.
inline constexpr std::array<FileSystemRequirement, 2> kZfsRequirements{{
    {try_zfs_attributes_in_inode,
     "stores extended attributes in hidden files, which can be empty after a power failure",
     "run `zfs set xattr=sa DATASET`", false},
    {try_zfs_attributes_in_log, "does not write extended attributes to disk on fsync",
     "run `zfs set sync=standard DATASET` and `zpool set feature@zilsaxattr=enabled POOL`", false},
}};

}  // namespace voldfs
