#pragma once

#include <string>
#include <string_view>

#include "brick/base/enum_words.h"
#include "brick/base/result.h"

// Tells whether the file system of a brick still takes writes. Any thread.
namespace voldfs {

// kReadOnly: mounted so, or made so by the kernel after an error. kFailed: shut down, or it answers with I/O errors.
VOLDFS_ENUM(DiskHealth, kOk, kReadOnly, kFailed);

// Writes nothing. Blocks if the disk hangs. A missing brick is no fault of its disk: the result is kOk.
// Nor is the brick's write protection.
DiskHealth disk_health(const std::string& brick_path);
// The same for an open `.voldfs` directory.
DiskHealth disk_health(int dot);

// Whether the error says that something is there and cannot be read. That is never a proof of absence. ext4 and XFS
// report damaged metadata as EUCLEAN or EBADMSG.
inline bool is_unreadable(const Error& error) {
  return error.code == EIO || error.code == EUCLEAN || error.code == EBADMSG;
}
// The same for the error of a system call on a brick's disk. Direct reads, and XFS's reads of metadata, pass on what
// the block layer says (block/blk-core.c). EBADE is also ZFS's wrong checksum.
inline bool is_disk_error(const Error& error) {
  const int code = error.code;
  return is_unreadable(error) || code == EILSEQ || code == EREMOTEIO || code == ETIMEDOUT || code == ETIME ||
         code == ENOLINK || code == EBADE || code == ENODEV;
}

// The same, on a file system that works otherwise.
inline bool is_damage(const Error& error, int dot) {
  return is_disk_error(error) && disk_health(dot) == DiskHealth::kOk;
}

// Unknown text counts as kFailed.
DiskHealth parse_disk_health(std::string_view text);

// What is wrong, as a clause that begins with "its file system". Empty for kOk.
std::string disk_fault(DiskHealth health);
// What the administrator should do about a fault.
inline constexpr const char* kDiskFaultRemedy =
    "Check the kernel log (dmesg), and then repair the file system (fsck, xfs_repair) or replace the disk. To stop and "
    "restart a replica for that, use `volume reset-brick`. For a brick without replicas, see docs/recovery.md.";
inline constexpr const char* kErasedRemedy =
    "Another program has removed or replaced files in the brick's .voldfs directory. Stop the brick with `voldctl "
    "volume reset-brick ... start`, move what is left of its directory aside, and then rebuild it from the other "
    "replicas with `reset-brick ... commit force`.";

}  // namespace voldfs
