#include "brick/base/disk/mount_entry.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <fstream>
#include <sstream>

#include "brick/base/text/user_text.h"

namespace voldfs {
namespace {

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

// proc(5): "36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue"
std::optional<MountEntry> parse_mount_line(const std::string& line) {
  MountEntry entry;
  unsigned major_number = 0, minor_number = 0;
  char colon = 0;
  std::string root, directory, options, super_options;
  std::istringstream fields(line);
  fields >> entry.id >> entry.parent >> major_number >> colon >> minor_number;
  // Only a space ends a path: other white space, such as a carriage return, is not escaped.
  std::getline(std::getline(fields.ignore(), root, ' '), directory, ' ') >> options;
  const size_t dash = line.find(" - ");
  if (!fields || dash == std::string::npos) return std::nullopt;
  entry.number = makedev(major_number, minor_number);
  entry.is_mounted_read_only = options.starts_with("ro");
  entry.root = unescape_octal(root);
  entry.directory = unescape_octal(directory);
  std::istringstream rest(escape_invalid_utf8(line.substr(dash + 3)));
  // Both lists begin with "rw" or "ro". After an error, only the superblock is read-only.
  if (std::getline(rest, entry.type, ' ') >> entry.device >> super_options) {
    if (super_options.starts_with("ro")) options.replace(0, 2, "ro");
    entry.options = options + super_options.erase(0, 2);
  }
  return entry;
}

}  // namespace

std::vector<MountEntry> parse_mountinfo(const std::string& text) {
  std::vector<MountEntry> mounts;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);)
    if (auto entry = parse_mount_line(line)) mounts.push_back(std::move(*entry));
  return mounts;
}

std::optional<MountEntry> find_mount_entry(std::istream& mountinfo, uint64_t mount_id) {
  const std::string start = std::to_string(mount_id) + " ";
  for (std::string line; std::getline(mountinfo, line);) {
    if (!line.starts_with(start)) continue;
    if (auto entry = parse_mount_line(line); entry && !entry->options.empty()) return entry;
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
