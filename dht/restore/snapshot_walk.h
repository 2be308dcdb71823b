#pragma once

#include <functional>
#include <optional>
#include <unordered_set>
#include <vector>

#include "dht/restore/partial_tree.h"
#include "dht/restore/snapshot_pair.h"

// Helpers with which a diff or a restore traverses the directories of one snapshot. They are stricter than
// SnapshotReader: they fail instead of returning incomplete attributes, because a restore would write those to the
// volume.
//
// The functions block, and may be called from any thread. They fail with the errors of SnapshotReader, or with
// ECANCELED if the callback of `steps` asks them to stop.
namespace voldfs::dht {

// A file or directory of a snapshot. It is empty if the snapshot does not contain the object.
using MaybeObject = std::optional<SnapshotObject>;

// Converts the result of a SnapshotReader call. ENOENT becomes an empty MaybeObject. A directory whose attributes are
// incomplete because a brick did not respond (SnapshotObject::is_partial) becomes EIO.
Result<MaybeObject> complete_or_none(Result<SnapshotObject> object);

// Looks up `names` in `dir`, and calls `take` for the object behind each one that exists, in the same order. It stops
// at the first error of `take`, and returns that error.
Result<void> for_each_named(const SnapshotReader& reader, const SnapshotObject& dir, std::span<const std::string> names,
                            const std::function<Result<void>(const SnapshotObject&)>& take);

// Calls `take` for the object behind each entry of `dir`, in the order of the names. It does not descend into
// subdirectories. It stops at the first error of `take`, and returns that error.
Result<void> for_each_child(const SnapshotReader& reader, const SnapshotObject& dir, ProgressCounter& steps,
                            const std::function<Result<void>(const SnapshotObject&)>& take);

enum class SearchDepth : uint8_t {
  kDirectory,  // Search only the entries of the starting directory.
  kTree,       // Also search all directories below it.
};

// Searches the directory `top` for names of the objects whose ids are in `sought`, like `find -inum`. Entries that
// `known` already contains are ignored. For each id that it finds, it returns one object with `dir` and `name` set, and
// removes the id from `sought`. The search ends as soon as `sought` is empty.
//
// Nothing maps the id of a file to its names, so this search is the last resort. It may read every directory of the
// volume.
Result<std::vector<SnapshotObject>> search_names(const SnapshotReader& reader, const Id& top, SearchDepth depth,
                                                 const PartialTree& known, std::unordered_set<Id>& sought,
                                                 ProgressCounter& steps);

}  // namespace voldfs::dht
