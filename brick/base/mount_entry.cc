#include "brick/base/mount_entry.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <fstream>
#include <sstream>

#include "brick/base/user_text.h"

namespace voldfs {

// proc(5): "36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue"
std::optional<MountEntry> find_mount_entry(std::istream& mountinfo, uint64_t mount_id) {
  const std::string start = std::to_string(mount_id) + " ";
  for (std::string line; std::getline(mountinfo, line);) {
    if (!line.starts_with(start)) continue;
    std::istringstream fields(escape_invalid_utf8(line));
    MountEntry entry;
    std::string skipped, super_options;
    fields >> skipped >> skipped >> skipped >> skipped >> skipped >> entry.options;
    while (fields && skipped != "-") fields >> skipped;
    if (!(fields >> entry.type >> entry.device >> super_options)) break;
    // Both lists begin with "rw" or "ro". After an error, only the superblock is read-only.
    if (super_options.starts_with("ro")) entry.options.replace(0, 2, "ro");
    entry.options += super_options.erase(0, 2);
    return entry;
  }
  return std::nullopt;
}

std::optional<MountEntry> mount_entry_of(int fd) {
  struct statx file {};
  if (::statx(fd, "", AT_EMPTY_PATH, STATX_MNT_ID, &file) != 0) return std::nullopt;
  std::ifstream mountinfo("/proc/thread-self/mountinfo");
  return find_mount_entry(mountinfo, file.stx_mnt_id);
}

}  // namespace voldfs
