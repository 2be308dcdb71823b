#include "fuse/daemon/mount_table.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <sstream>

#include "brick/base/unique_fd.h"

namespace voldfs::fuse {
namespace {

constexpr unsigned kStatxUniqueMountId = 0x4000;  // STATX_MNT_ID_UNIQUE

// The kernel writes a space, a tab, a newline and a backslash as a backslash and three octal digits.
std::string unescape_octal(std::string_view text) {
  std::string out;
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '\\' || at + 3 >= text.size()) {
      out += text[at];
      continue;
    }
    out += static_cast<char>((text[at + 1] - '0') * 64 + (text[at + 2] - '0') * 8 + (text[at + 3] - '0'));
    at += 3;
  }
  return out;
}

}  // namespace

std::optional<MountId> mount_on(const char* directory) {
  // Without O_DIRECTORY, which would trigger an automount.
  const unique_fd root(::open(directory, O_PATH | O_CLOEXEC));
  constexpr int kHow = AT_EMPTY_PATH | AT_STATX_DONT_SYNC;
  struct statx plain {};
  struct statx unique {};
  if (!root || ::statx(root.get(), "", kHow, STATX_MNT_ID, &plain) < 0 ||
      ::statx(root.get(), "", kHow, kStatxUniqueMountId, &unique) < 0 ||
      !(plain.stx_attributes & STATX_ATTR_MOUNT_ROOT))
    return std::nullopt;
  return MountId{plain.stx_mnt_id, (unique.stx_mask & kStatxUniqueMountId) ? unique.stx_mnt_id : 0,
                 makedev(plain.stx_dev_major, plain.stx_dev_minor)};
}

std::vector<MountLine> parse_mountinfo(std::string_view text) {
  std::vector<MountLine> mounts;
  std::istringstream lines{std::string(text)};
  for (std::string line; std::getline(lines, line);) {
    const size_t dash = line.find(" - ");
    if (dash == std::string::npos) continue;
    MountLine mount;
    uint64_t parent = 0;
    unsigned major_number = 0, minor_number = 0;
    char colon = 0;
    std::string root, directory;
    std::istringstream fields(line);
    if (!(fields >> mount.id >> parent >> major_number >> colon >> minor_number)) continue;
    // Only a space ends a path: other white space, such as a carriage return, is not escaped.
    fields.ignore();
    std::getline(std::getline(fields, root, ' '), directory, ' ');
    mount.device = makedev(major_number, minor_number);
    mount.directory = unescape_octal(directory);
    mount.type = line.substr(dash + 3, line.find(' ', dash + 3) - (dash + 3));
    mounts.push_back(std::move(mount));
  }
  return mounts;
}

}  // namespace voldfs::fuse
