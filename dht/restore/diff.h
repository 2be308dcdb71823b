#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "brick/base/config/snapshot_list.h"
#include "dht/volume.h"

// Lists the differences between two snapshots of a volume, for `voldctl snapshot diff`.
namespace voldfs::dht {

enum class DifferenceKind : uint8_t { kAdded, kRemoved, kModified, kRenamed };

// One change to one file or directory. Paths are relative to the root of the volume, and start with a slash.
struct Difference {
  DifferenceKind kind{};
  wire::ObjectType type{};
  // The path in the newer snapshot. For kRemoved, it is the path in the older snapshot.
  std::string path{};
  // For kRenamed, the path in the older snapshot. Otherwise it is empty.
  std::string old_path{};

  friend bool operator==(const Difference&, const Difference&) = default;
};

// Receives the number of files and directories that have been examined so far, and the number that are known to need
// examining. `total` grows as the comparison proceeds. The callback is called often, on the thread that runs the diff.
using DiffProgress = std::function<void(uint64_t done, uint64_t total)>;

// Returns the differences between two snapshots, sorted by path. The storage servers record what changes after each
// snapshot, so time and memory are normally proportional to the number of changes, and not to the size of the volume.
//
// The result follows these rules:
// - Everything in an added or removed directory is listed. The unchanged contents of a renamed directory are not.
// - An object is modified if its data, owner, mode, extended attributes or mtime differ. The mtime of a directory does
//   not count.
// - A file with several hard links is listed as modified under only one of its names.
// - A file can be listed twice, as renamed and as modified.
// - A file that has replaced another file of the same type is listed as modified. If the two are identical, as after a
//   restore, it is not listed at all.
//
// Open `volume` with open_for_snapshots(). `progress` may be empty. The call blocks. It fails with a message for the
// administrator if `older` was taken after `newer`, if either snapshot is deleted or broken (some of its saved data is
// lost), or if a brick (a process that stores a part of the volume) is offline.
Explained<std::vector<Difference>> diff_snapshots(Volume& volume, const Snapshot& older, const Snapshot& newer,
                                                  const DiffProgress& progress = {});

}  // namespace voldfs::dht
