#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "brick/store/disk/calls/inode_key.h"

namespace voldfs::replica {

using store::InodeKey;

// Names a part of the replicated files that a change may affect: a directory entry, the attributes of an inode, or a
// range of a file. An item says where something may have changed, but not what the new content is.
//
// Each update from the primary comes with its items, and every replica writes them to its logs. When a replica returns
// after an outage, a heal compares and copies only the logged items, and does not have to scan all files.
struct Item {
  enum class Kind : uint8_t {
    kEntry = 1,       // The inode that `name` refers to in the directory, and the directory's attributes.
    kAttributes = 2,  // The owner, mode, mtime, flags and extended attributes.
    kData = 3,        // The bytes [begin, end) of a file, and the file's size and attributes.
  };
  static constexpr uint64_t kToEnd = UINT64_MAX;  // As `end`, it means the end of the file.

  Kind kind = Kind::kAttributes;
  InodeKey inode;               // For kEntry, this is the directory.
  std::string name{};           // Only for kEntry. An empty name stands for all entries.
  uint64_t begin = 0, end = 0;  // Only for kData.

  auto operator<=>(const Item&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

}  // namespace voldfs::replica
