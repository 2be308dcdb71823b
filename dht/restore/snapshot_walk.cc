#include "dht/restore/snapshot_walk.h"

namespace voldfs::dht {

Result<MaybeObject> complete_or_none(Result<SnapshotObject> object) {
  if (!object && object.error().code == ENOENT) return std::nullopt;
  if (!object) return fail(object.error());
  if (object->is_partial) return fail(EIO);
  return std::move(*object);
}

Result<void> for_each_child(const SnapshotReader& reader, const SnapshotObject& dir, ProgressCounter& steps,
                            const std::function<Result<void>(const SnapshotObject&)>& take) {
  std::string after;
  do {
    const auto page = reader.list(dir, after, kAsRoot);
    if (!page) return fail(page.error());
    for (const SnapshotName& name : page->names) {
      const auto child = complete_or_none(reader.follow(dir, name, kAsRoot));
      if (!child) return fail(child.error());
      if (const MaybeObject& object = *child)
        if (auto taken = take(*object); !taken) return taken;
    }
    if (auto advanced = steps.advance(0); !advanced) return advanced;
    after = page->next;
  } while (!after.empty());
  return {};
}

Result<std::vector<SnapshotObject>> search_names(const SnapshotReader& reader, const Id& top, SearchDepth depth,
                                                 const PartialTree& known, std::unordered_set<Id>& sought,
                                                 ProgressCounter& steps) {
  std::vector<SnapshotObject> found, unread;
  if (sought.empty()) return found;
  const auto start = complete_or_none(reader.directory(top, kAsRoot));
  if (!start) return fail(start.error());
  if (const MaybeObject& dir = *start) unread.push_back(*dir);
  while (!unread.empty() && !sought.empty()) {
    const SnapshotObject dir = std::move(unread.back());
    unread.pop_back();
    const auto read = for_each_child(reader, dir, steps, [&](const SnapshotObject& child) {
      if (!known.find(TreeName{dir.id(), child.name}) && sought.erase(child.id()) > 0) found.push_back(child);
      if (child.is_directory() && depth == SearchDepth::kTree) unread.push_back(child);
      return Result<void>();
    });
    if (!read) return fail(read.error());
  }
  return found;
}

}  // namespace voldfs::dht
