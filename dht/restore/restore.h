#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/config/quota_table.h"
#include "brick/base/config/snapshot_list.h"
#include "dht/volume.h"

namespace voldfs::dht {

enum class RestorePhase : uint8_t { kComparing, kRestoring };

struct RestoreProgress {
  RestorePhase phase{};
  uint64_t done = 0, total = 0;  // steps of this phase
  uint64_t copied_bytes = 0;
};

// What a restore is about to do.
struct RestorePreview {
  std::string path{};        // without symbolic links
  bool is_path_new = false;  // the snapshot lacks it, so it is removed
  uint64_t names_restored = 0, names_removed = 0;
  uint64_t objects_reverted = 0;  // they stay, and get their old data or attributes
  // A few paths of each of those three kinds, the topmost first.
  std::vector<std::string> some_restored{}, some_removed{}, some_reverted{};
  bool is_equal = true;    // nothing differs
  bool keeps_undo = true;  // a snapshot of the present state stays
};

struct RestoreOptions {
  std::string path = "/";   // from the volume's root. It is removed if the snapshot lacks it.
  std::string undo_name{};  // of the snapshot that is taken first
  // False: that snapshot is deleted before the first change, so what is overwritten or removed is not kept for it.
  bool keeps_undo = true;
  // What the user has agreed to. A restore that would destroy more is refused.
  std::optional<RestorePreview> agreed{};
  // Is called often, on the caller's thread. False interrupts the restore. May be empty.
  std::function<bool(const RestoreProgress&)> progress{};
};

struct MissingQuota {
  std::string path{};
  QuotaLimit bytes{}, objects{};
};

struct RestoreReport {
  RestorePreview preview{};
  // Restoring preview.path from it undoes the restore. None: nothing differed, or preview.keeps_undo is false.
  std::optional<Snapshot> undo{};
  uint64_t names_restored = 0, names_removed = 0;
  uint64_t files_revived = 0;  // removed files that came back without a copy
  uint64_t copied_bytes = 0;
  // The paths of quotas whose directories were removed. A quota ends with its directory.
  std::vector<std::string> ended_quotas{};
  // Of directories that this restore or an earlier one has made anew. Only voldmgmt can set a quota, so the caller must
  // ask it to.
  std::vector<MissingQuota> missing_quotas{};
};

// Makes a path of the volume, with all below it, what it was in the snapshot (docs/design/snapshots.md). It is not
// atomic, but a name never leads to a file with partly restored data. After an interruption, call it again. Blocking;
// the volume needs the servers' key.
//
// It refuses if space, inodes or a quota do not suffice, or if something that it would change is open for writing,
// immutable or append-only. A refusal changes nothing, and leaves no snapshot. If only the undo snapshot does not fit,
// it goes on without one, and the preview says so.
Explained<RestoreReport> restore_snapshot(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options);

// Makes all checks of restore_snapshot(). It changes nothing, and leaves no snapshot.
Explained<RestorePreview> preview_restore(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options);

}  // namespace voldfs::dht
