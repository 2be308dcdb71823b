#pragma once

#include "brick/client/brick_client.h"
#include "dht/map/volume_map.h"

namespace voldfs::dht {

// Keeps a mirror up to date (docs/design/mirrors.md): it waits for snapshots of the source, runs a round for each, and
// verifies the files from time to time. An error is stored in the mirror's state, and the work is tried again.
//
// `map` is the mirror's. `options.secret` is its servers' key, and `options.client` the id that its state names as the
// writer. The function returns only when the state no longer names that id, or with an error if the mirror's bricks
// cannot be reached at the start. MirrorSupervisor runs it in a process of its own, which may be killed at any time.
Explained<void> run_mirror_worker(VolumeMap map, client::ClientOptions options);

}  // namespace voldfs::dht
