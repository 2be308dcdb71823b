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

// Takes, deletes and lists a volume's snapshots (docs/design/snapshots.md). Nothing here has a state, so any number of
// processes may do it at once, and may die anywhere. Blocking; any thread.
namespace voldfs::dht {

// Opens the volume as a client that caches nothing, and that fails instead of waiting for a brick that is down.
// For anything but reading, the secret in `options` must be the servers' key.
Explained<std::unique_ptr<Volume>> open_for_snapshots(VolumeMap map, client::ClientOptions options);

struct MergedSnapshotList {
  SnapshotList list{};
  std::vector<std::string> brick_errors{};  // a sentence for each brick whose list is not in it
  bool is_authoritative = false;            // the root's home has answered, which decides
};

// Merges the lists of the bricks that answer. Fails if none does.
Explained<MergedSnapshotList> list_snapshots(Volume& volume);

struct NewSnapshot {
  std::string name{};
  bool has_timestamp = true;  // the name gets snapshot_timestamp()
  bool is_scheduled = false;
  int64_t retry_timeout_ms = 60'000;  // for how long attempts are repeated while a brick is not ready
  std::stop_token stop{};             // ends that early
};

// Refuses a bad name, one that is taken, and one snapshot too many. take_snapshot() does this first.
Explained<void> check_new_snapshot(const SnapshotList& list, const NewSnapshot& wanted);

// Needs every brick, and kSnapshotsOption in their maps. After an error there is no such snapshot, unless the sentence
// says that this is unknown.
Explained<Snapshot> take_snapshot(Volume& volume, const NewSnapshot& wanted);

// Needs only the root's home, and no room. The bricks free the snapshot's room afterwards.
// `id`: the name must still be this snapshot's; none: any.
Explained<void> delete_snapshot(Volume& volume, std::string_view name, const Id& id = {});

// The numbers of the snapshots that a client has had mounted, held open or read within the last `within_ms`. Needs
// every brick. One of 0.4.0 reports none.
Explained<std::set<uint32_t>> snapshots_in_use(Volume& volume, int64_t within_ms);

// Ends all attempts up to this number that are undecided. Needs every brick.
Explained<void> abort_snapshots(Volume& volume, uint32_t number);

// Gives every brick that answers what the others' lists have. Fails without the root's home.
Explained<MergedSnapshotList> sync_snapshot_list(Volume& volume);

}  // namespace voldfs::dht
