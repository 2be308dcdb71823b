#pragma once

#include <sys/types.h>

#include <cstdint>
#include <istream>
#include <optional>
#include <string>
#include <vector>

namespace voldfs {

// A line of /proc/PID/mountinfo.
struct MountEntry {
  uint64_t id = 0;
  dev_t number = 0;  // of the device
  std::string directory;
  // As /proc/mounts shows them, in UTF-8 and with the kernel's escapes such as \040. No options: a field is missing.
  std::string type, device, options;
  std::string root{};                 // the directory of the file system that is mounted
  uint64_t parent = 0;                // the id of the mount on which this one lies
  bool is_mounted_read_only = false;  // by a flag of this mount, whatever the file system itself allows
};

std::vector<MountEntry> parse_mountinfo(const std::string& text);
std::optional<MountEntry> find_mount_entry(std::istream& mountinfo, uint64_t mount_id);
// The mount that holds an open file. No value: it is detached, or /proc is missing. Touches no other file system.
std::optional<MountEntry> mount_entry_of(int fd);

}  // namespace voldfs
