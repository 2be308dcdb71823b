#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "dht/restore/snapshot_pair.h"

// Operations on the live tree of a mirror. They address each object by its directory's node and a single name, so they
// never follow a symbolic link. They block, and may be called from any thread.
namespace voldfs::dht {

// An entry of the live tree. It is empty if the name does not exist.
using MaybeEntry = std::optional<Entry>;

Result<MaybeEntry> find_live(Volume& volume, const NodePtr& dir, const std::string& name);

// Passes all names in `dir` to `take`, a few hundred at a time and in no particular order. `take` may remove them.
Result<void> for_each_live_name(Volume& volume, const NodePtr& dir,
                                const std::function<Result<void>(const std::vector<std::string>&)>& take);

// Removes a name if it exists, and for a directory everything below it, in parallel by the loops of `reader`.
Result<void> remove_live(Volume& volume, const SnapshotReader& reader, const NodePtr& dir, const std::string& name);

}  // namespace voldfs::dht
