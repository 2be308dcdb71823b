#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "brick/base/config/snapshot_list.h"
#include "dht/volume.h"

namespace voldfs::dht {

enum class DifferenceKind : uint8_t { kAdded, kRemoved, kModified, kRenamed };

// Paths begin with a slash, at the volume's root.
struct Difference {
  DifferenceKind kind{};
  wire::ObjectType type{};
  std::string path{};      // in the newer snapshot; kRemoved: in the older one
  std::string old_path{};  // kRenamed

  friend bool operator==(const Difference&, const Difference&) = default;
};

// Is called often, on the caller's thread, with the number of changed files and directories that have been examined.
using DiffProgress = std::function<void(uint64_t done, uint64_t total)>;

// What differs between two snapshots, by path. Time and memory are in proportion to the changes. Blocking.
//
// Everything in an added or removed directory is listed, but not what a renamed one takes along. "Modified" means data,
// owner, mode, extended attributes or mtime; a directory's mtime does not count. A file with several names is listed as
// modified under one of them. A file may be both renamed and modified. One that has replaced another of its type is
// modified. `progress` may be empty.
Explained<std::vector<Difference>> diff_snapshots(Volume& volume, const Snapshot& older, const Snapshot& newer,
                                                  const DiffProgress& progress = {});

}  // namespace voldfs::dht
