#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "brick/store/disk/calls/inode_key.h"

namespace voldfs::replica {

using store::InodeKey;

// A part of the tree that an update may change. The logs name items, and heal makes them equal.
struct Item {
  enum class Kind : uint8_t {
    kEntry = 1,       // what `name` in the directory leads to, and the directory's attributes
    kAttributes = 2,  // owner, mode, mtime, flags and extended attributes
    kData = 3,        // a range of a file's bytes, and the file's size and attributes
  };
  static constexpr uint64_t kToEnd = UINT64_MAX;

  Kind kind = Kind::kAttributes;
  InodeKey inode;
  std::string name{};  // empty with kEntry: all entries
  uint64_t begin = 0, end = 0;

  auto operator<=>(const Item&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

}  // namespace voldfs::replica
