#pragma once

#include <cstdint>
#include <istream>
#include <optional>
#include <string>

namespace voldfs {

// A mounted file system as /proc/mounts shows it. The fields are UTF-8, and keep the kernel's escapes such as \040.
struct MountEntry {
  std::string type, device, options;
};

// Finds a mount in a table with the format of /proc/PID/mountinfo.
std::optional<MountEntry> find_mount_entry(std::istream& mountinfo, uint64_t mount_id);
// The mount that holds an open file. No value: it is detached, or /proc is missing. Touches no other file system.
std::optional<MountEntry> mount_entry_of(int fd);

}  // namespace voldfs
