#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>

// Tells mounts apart. A path does not: a mount can be detached, moved or covered, and another can take its place.
namespace voldfs::fuse {

struct MountId {
  uint64_t id = 0;      // as in mountinfo; the kernel uses it again after an unmount
  uint64_t unique = 0;  // never used again; 0 before Linux 6.8
  dev_t device = 0;
  bool operator==(const MountId&) const = default;
};

// The topmost mount on the directory; nothing if it is no mount point. The file system is not asked. It makes only
// system calls, so it is safe after fork(2).
std::optional<MountId> mount_on(const char* directory);

}  // namespace voldfs::fuse
