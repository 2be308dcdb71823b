#pragma once

#include <functional>
#include <optional>
#include <unordered_set>
#include <vector>

#include "dht/restore/partial_tree.h"
#include "dht/restore/snapshot_pair.h"

// Reads the directories of a snapshot. Blocking; any thread.
namespace voldfs::dht {

using MaybeObject = std::optional<SnapshotObject>;

// ENOENT becomes none. A directory of which a brick has not told becomes EIO.
Result<MaybeObject> complete_or_none(Result<SnapshotObject> object);

// Calls `take` with what each name of the directory leads to.
Result<void> for_each_child(const SnapshotReader& reader, const SnapshotObject& dir, ProgressCounter& steps,
                            const std::function<Result<void>(const SnapshotObject&)>& take);

enum class SearchDepth : uint8_t { kDirectory, kTree };

// Finds for each id in `sought` one name that `known` lacks, and takes that id out. It ends when none is left.
Result<std::vector<SnapshotObject>> search_names(const SnapshotReader& reader, const Id& top, SearchDepth depth,
                                                 const PartialTree& known, std::unordered_set<Id>& sought,
                                                 ProgressCounter& steps);

}  // namespace voldfs::dht
