#pragma once

#include <filesystem>
#include <map>
#include <string>

namespace voldfs::test {

struct ManifestEntry {
  // What the same calls give on any file system: type, mode, owner, user attributes, size, a hash of each 256 KiB, and
  // the first name of the inode. A call that has failed shows as "!CALL: ERRNO".
  std::string content{};
  std::string stamps{};  // the mtime, and a file's number of links

  friend bool operator==(const ManifestEntry&, const ManifestEntry&) = default;
};

// A tree by path. Its root is ".".
using Manifest = std::map<std::string, ManifestEntry>;

Manifest manifest_of(const std::filesystem::path& root);
Manifest without_stamps(Manifest manifest);

// Describes each path that differs, or that could not be read. Empty: there is none.
std::string mismatches(const Manifest& found, const Manifest& expected);

}  // namespace voldfs::test
