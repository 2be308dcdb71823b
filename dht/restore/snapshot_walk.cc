#include "dht/restore/snapshot_walk.h"

namespace voldfs::dht {

Result<MaybeObject> complete_or_none(Result<SnapshotObject> object) {
  if (!object && object.error().code == ENOENT) return std::nullopt;
  if (!object) return fail(object.error());
  if (object->is_partial) return fail(EIO);
  return std::move(*object);
}

Result<void> for_each_named(const SnapshotReader& reader, const SnapshotObject& dir, std::span<const std::string> names,
                            const std::function<Result<void>(const SnapshotObject&)>& take) {
  // A resolved name takes far more memory than its text.
  constexpr size_t kNamesAtOnce = 2'048;
  for (size_t begin = 0; begin < names.size(); begin += kNamesAtOnce) {
    const auto some = names.subspan(begin, std::min(kNamesAtOnce, names.size() - begin));
    const auto objects = reader.resolve(dir, some, kAsRoot).and_then([&](const std::vector<SnapshotName>& resolved) {
      return reader.read_all(
          resolved, [&](const SnapshotName& name) { return complete_or_none(reader.follow(dir, name, kAsRoot)); });
    });
    if (!objects) return fail(objects.error());
    for (const MaybeObject& object : *objects)
      if (auto taken = object ? take(*object) : Result<void>(); !taken) return taken;
  }
  return {};
}

Result<void> for_each_child(const SnapshotReader& reader, const SnapshotObject& dir, ProgressCounter& steps,
                            const std::function<Result<void>(const SnapshotObject&)>& take) {
  std::string after;
  do {
    const auto page = reader.candidates(dir, after, kAsRoot);
    if (!page) return fail(page.error());
    if (auto taken = for_each_named(reader, dir, page->names, take); !taken) return taken;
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
    constexpr size_t kDirectoriesAtOnce = 32;
    const auto last = std::span(unread).last(std::min(unread.size(), kDirectoriesAtOnce));
    const auto lists = reader.read_all(last, [&](const SnapshotObject& dir) {
      std::vector<SnapshotObject> children;
      const auto read = for_each_child(reader, dir, steps, [&](const SnapshotObject& child) {
        if (child.is_directory() || sought.contains(child.id())) children.push_back(child);
        return Result<void>();
      });
      return read.map([&] { return std::move(children); });
    });
    if (!lists) return fail(lists.error());
    unread.resize(unread.size() - last.size());
    for (const std::vector<SnapshotObject>& children : *lists) {
      for (const SnapshotObject& child : children) {
        if (!known.find(TreeName{child.dir, child.name}) && sought.erase(child.id()) > 0) found.push_back(child);
        if (child.is_directory() && depth == SearchDepth::kTree) unread.push_back(child);
      }
    }
  }
  return found;
}

}  // namespace voldfs::dht
