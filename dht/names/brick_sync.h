#pragma once

#include <span>
#include <vector>

#include "dht/names/namespace.h"

// The syncs that keep names through a power cut (docs/design/power-cuts.md). Blocking; any thread.
namespace voldfs::dht {

// Has the bricks make their names durable, all at once. `file`: as in wire::SyncNamesBody. Passes over ordinal 0,
// bricks that are gone, and those of a release that cannot do it.
Result<void> sync_bricks(Rpc& rpc, std::vector<SubvolumeId> bricks, const Caller& caller, const Id& file = {});

// Frees the replaced files that the brick keeps, after a sync of the bricks that they wait for. Those stay that wait
// for a brick which is down. While one owes a scrub, all stay but those of `own` whose renames began after its start.
Result<void> free_replaced_files(const Namespace& ns, SubvolumeId holder, const Caller& caller,
                                 std::span<const Replacement> own = {});

}  // namespace voldfs::dht
