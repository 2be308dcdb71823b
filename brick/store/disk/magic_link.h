#pragma once

#include <array>
#include <cstdio>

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

 private:
  std::array<char, 32 + 256> text_;
};

}  // namespace voldfs::store
