#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/snapshot_list.h"
#include "dht/volume.h"

// Takes, deletes and lists the snapshots of a volume (docs/design/snapshots.md). The callers are voldctl, the restore
// code and the SnapshotAgent that runs the schedule. A caller opens the volume with open_for_snapshots(), and passes it
// to the other functions.
//
// A volume is spread over bricks (storage directories, each served by a process), and every brick stores a copy of the
// snapshot list. One brick, the "root's home", stores the authoritative metadata of the root directory. A snapshot is
// created or deleted at the moment when that brick changes its list. The other copies catch up afterwards, and can be
// merged in any order.
//
// All state is stored on the bricks. Therefore any number of processes may call these functions at the same time, and a
// process may die at any point. The functions block, and may be called from any thread. Their errors are messages for
// an administrator.
namespace voldfs::dht {

// Opens the volume as a client that caches nothing, and that fails instead of waiting for a brick that is offline.
// `map` is the volume map (the volume's configuration). The client authenticates with `options.secret`. To do anything
// other than read, that must be the servers' key, a secret that ordinary clients never receive. The client gets a new
// id, unless `options.client` is that of a mirror's writer.
Explained<std::unique_ptr<Volume>> open_for_snapshots(VolumeMap map, client::ClientOptions options);

// The result of asking all bricks for their copies of the snapshot list.
struct MergedSnapshotList {
  // The merged lists of the bricks that responded.
  SnapshotList list{};
  // One error message for each brick whose list could not be obtained.
  std::vector<std::string> brick_errors{};
  // True if `list` includes the list of the root's home. Otherwise it may be out of date.
  bool is_authoritative = false;
};

// Merges the snapshot lists of the bricks that respond, without changing them. Fails only if no brick returns a list.
Explained<MergedSnapshotList> list_snapshots(Volume& volume);

// Describes a snapshot that is to be taken.
struct NewSnapshot {
  std::string name{};
  // If true, snapshot_timestamp() is appended to the name.
  bool has_timestamp = true;
  // If true, the snapshot belongs to the volume's schedule, and the SnapshotAgent deletes it when it expires.
  bool is_scheduled = false;
  // How long take_snapshot() retries after a temporary failure, such as a brick that is not ready.
  int64_t retry_timeout_ms = 60'000;
  // A stop request cancels the remaining retries.
  std::stop_token stop{};
  // A mirror gives its snapshots the ids that they have at the source. The null id selects a new one.
  Id id{};
};

// Fails if the name is invalid or already exists in `list`, or if `list` has the maximum number of snapshots.
// take_snapshot() performs this check itself, so a caller needs it only to fail early.
Explained<void> check_new_snapshot(const SnapshotList& list, const NewSnapshot& wanted);

// Takes a snapshot that is consistent across all bricks, and returns it. All bricks pause changes for a moment (at most
// wire::kSnapshotHoldMs), and no data is copied. Every brick must be online, and snapshots must be enabled
// (kSnapshotsOption) in each brick's copy of the volume map.
//
// After an error the snapshot does not exist, with one exception: if the root's home does not confirm the final commit,
// the message says that the outcome is unknown.
Explained<Snapshot> take_snapshot(Volume& volume, const NewSnapshot& wanted);

// Deletes the snapshot called `name`. Only the root's home must be online, and its disk may be full. The bricks free
// the snapshot's space afterwards, in the background. If `id` is not the null id, the snapshot must have that id, or
// the call fails. This protects a newer snapshot with the same name.
Explained<void> delete_snapshot(Volume& volume, std::string_view name, const Id& id = {});

// Returns the numbers of the snapshots that a client has had mounted, held open or read within the last `within_ms`.
// Every brick must be online. A brick that runs release 0.4.0 does not track this, and reports no use.
Explained<std::set<uint32_t>> snapshots_in_use(Volume& volume, int64_t within_ms);

// Aborts the unfinished attempts to take a snapshot, for all snapshot numbers up to and including `number`, so that
// those attempts can never be committed. Existing snapshots are not affected. Every brick must be online.
Explained<void> abort_snapshots(Volume& volume, uint32_t number);

// Merges the snapshot lists of the bricks that respond, and sends the result to each brick whose list differs. Returns
// the merged list. Fails if the root's home does not respond.
Explained<MergedSnapshotList> sync_snapshot_list(Volume& volume);

}  // namespace voldfs::dht
