#pragma once

#include <unistd.h>

#include <array>
#include <climits>
#include <cstdio>
#include <string>

namespace voldfs::store {

// "/proc/self/fd/N" or "/proc/self/fd/N/ENTRY", for calls that have no form for a descriptor, or none for an O_PATH
// one. The link leads to the object itself, also when that has no name any more (symlink(7), "Magic links").
class MagicLink {
 public:
  explicit MagicLink(int fd) { std::snprintf(text_.data(), text_.size(), "/proc/self/fd/%d", fd); }
  MagicLink(int dir, const char* entry) {
    std::snprintf(text_.data(), text_.size(), "/proc/self/fd/%d/%s", dir, entry);
  }
  const char* c_str() const { return text_.data(); }
  // Returns the path that the kernel shows for the object, or an empty string if the link cannot be read.
  std::string target() const {
    std::string path(PATH_MAX, '\0');
    const ssize_t size = ::readlink(c_str(), path.data(), path.size());
    path.resize(size > 0 ? static_cast<size_t>(size) : 0);
    return path;
  }

 private:
  std::array<char, 32 + 256> text_;
};

}  // namespace voldfs::store
