#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/config/quota_table.h"
#include "brick/base/config/snapshot_list.h"
#include "dht/volume.h"

// Rolls a path of a volume, or the whole volume, back to a snapshot (docs/design/snapshots.md, "Diff and restore").
// This is the implementation of `voldctl snapshot restore`, which calls preview_restore(), asks the user for
// confirmation, and then calls restore_snapshot().
//
// A restore first takes a snapshot of the current state, the "undo snapshot". That snapshot gives the restore a stable
// state to compare with, and lets the user undo the restore. The restore then changes only what differs, mostly through
// the same operations as any other client, so the volume can stay mounted. Every step leaves a valid tree, which is why
// an interrupted restore needs no journal and can simply be run again.
namespace voldfs::dht {

enum class RestorePhase : uint8_t {
  kComparing,  // The restore is comparing the snapshots and running its checks. No file has been changed yet.
  kRestoring,  // The restore is changing the live volume.
};

struct RestoreProgress {
  RestorePhase phase{};
  // The completed steps and the total steps of this phase. The total can grow during a phase.
  uint64_t done = 0, total = 0;
  // The file data that has been written so far.
  uint64_t copied_bytes = 0;
};

// Describes what a restore would change. A "name" is a directory entry, so a renamed file counts as one name that is
// restored and one that is removed.
struct RestorePreview {
  // The path to restore, with symbolic links resolved.
  std::string path{};
  // True if the path does not exist in the snapshot, in which case the restore removes it.
  bool is_path_new = false;
  // The number of names that exist only in the snapshot, and the number that exist only in the live volume.
  uint64_t names_restored = 0, names_removed = 0;
  // The number of files and directories that stay, but get their old data or attributes back.
  uint64_t objects_reverted = 0;
  // A few example paths for each of the three counts, starting with those nearest to the root.
  std::vector<std::string> some_restored{}, some_removed{}, some_reverted{};
  // True if nothing differs, so that no file has to be changed.
  bool is_equal = true;
  // True if the undo snapshot is kept. It is false if the caller does not want it, or if there is not enough space.
  bool keeps_undo = true;
};

struct RestoreOptions {
  // The path to restore, relative to the root of the volume. It is removed if it does not exist in the snapshot.
  std::string path = "/";
  // The name for the undo snapshot. It is required even if that snapshot is not kept, and no existing snapshot may have
  // it.
  std::string undo_name{};
  // If false, the undo snapshot is deleted before the first change. That saves the space for the data that the restore
  // overwrites or removes, but the restore cannot be undone.
  bool keeps_undo = true;
  // The preview that the user has confirmed, if any. The restore is refused if it would remove or revert more than that
  // preview says, or if it can no longer keep the undo snapshot that the preview promised.
  std::optional<RestorePreview> agreed{};
  // An optional callback that is called often, on the caller's thread. It returns false to interrupt the restore.
  std::function<bool(const RestoreProgress&)> progress{};
  // What the error tells the user to do if a brick lacks space.
  std::string space_advice = "Free some space there, or restore a smaller directory.";
};

// Quota limits that a directory had in the snapshot and must get again. A hard limit of 0 needs no action.
struct MissingQuota {
  std::string path{};
  QuotaLimit bytes{}, objects{};
};

// Describes what a successful restore has done.
struct RestoreReport {
  RestorePreview preview{};
  // Restoring `preview.path` from this snapshot undoes the restore. The member is empty if nothing differed, or if
  // `preview.keeps_undo` is false.
  std::optional<Snapshot> undo{};
  // The number of directory entries that were created and removed.
  uint64_t names_restored = 0, names_removed = 0;
  // The number of files that were undeleted. Their inodes had been retained for a snapshot, so they were linked back
  // into the tree instead of being copied. The member is named after its key in the JSON output.
  uint64_t files_revived = 0;
  uint64_t copied_bytes = 0;
  // The paths of the directories that the restore has removed and that had a quota. A quota disappears with its
  // directory.
  std::vector<std::string> ended_quotas{};
  // The quotas of directories that this restore or an earlier one has recreated. Only the management daemon (voldmgmt)
  // can set a quota, so the caller must ask it to set these.
  std::vector<MissingQuota> missing_quotas{};
};

// Restores `options.path`, and everything below it, to its state in `snapshot`. The restore is not atomic, but a name
// never refers to a file whose data is only partly restored. After an interruption, call the function again to finish.
//
// The restore is refused if there is not enough disk space, if there are too few inodes, if a quota would be exceeded,
// or if something that it would change is open for writing, immutable or append-only. A refusal changes no file, and
// deletes the undo snapshot again. If only the undo snapshot does not fit, the restore proceeds without it, and the
// preview in the report says so.
//
// `volume` must have been opened by open_for_snapshots() with the servers' key (a secret that ordinary clients never
// receive), and all of its bricks (the processes that store it) must be online. The call blocks. An error is a complete
// message for the administrator.
Explained<RestoreReport> restore_snapshot(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options);

// Performs the comparison and all checks of restore_snapshot(), and returns what the restore would change. It changes
// no file. It takes a temporary snapshot called `options.undo_name`, and deletes it before returning.
Explained<RestorePreview> preview_restore(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options);

}  // namespace voldfs::dht
