#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/config/snapshot_list.h"
#include "dht/volume.h"

namespace voldfs::dht {

enum class RestorePhase : uint8_t { kComparing, kRestoring };

struct RestoreProgress {
  RestorePhase phase{};
  uint64_t done = 0, total = 0;  // steps of this phase
  uint64_t copied_bytes = 0;
};

struct RestoreOptions {
  std::string path = "/";   // from the volume's root. It is removed if the snapshot lacks it.
  std::string undo_name{};  // of the snapshot that is taken first
  // Is called often, on the caller's thread. False interrupts the restore. May be empty.
  std::function<bool(const RestoreProgress&)> progress{};
};

struct RestoreReport {
  // Restoring the same path from it undoes the restore. None: nothing differed.
  std::optional<Snapshot> undo{};
  uint64_t names_restored = 0, names_removed = 0;
  bool is_path_new = false;    // the snapshot lacks it, so it was removed
  uint64_t files_revived = 0;  // removed files that came back without a copy
  uint64_t copied_bytes = 0;
  // The paths of quotas in the map whose directories were made anew, or removed. A quota ends with its directory.
  std::vector<std::string> ended_quotas{};
};

// Makes a path of the volume, with all below it, what it was in the snapshot (docs/design/snapshots.md). It is not
// atomic. After an interruption, call it again. Blocking; the volume needs the servers' key.
//
// It refuses if the bricks lack the room, or if a file that it would change is open for writing. A refusal changes
// nothing, and leaves no snapshot.
Explained<RestoreReport> restore_snapshot(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options);

}  // namespace voldfs::dht
