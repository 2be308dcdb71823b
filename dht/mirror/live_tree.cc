#include "dht/mirror/live_tree.h"

namespace voldfs::dht {

Result<MaybeEntry> find_live(Volume& volume, const NodePtr& dir, const std::string& name) {
  auto entry = volume.lookup(dir, name, kAsRoot);
  if (!entry && entry.error().code == ENOENT) return std::nullopt;
  return entry.map([](const Entry& found) { return MaybeEntry(found); });
}

Result<void> for_each_live_name(Volume& volume, const NodePtr& dir,
                                const std::function<Result<void>(const std::vector<std::string>&)>& take) {
  constexpr size_t kNamesAtOnce = 512;
  const auto stream = volume.open_directory(dir, kAsRoot);
  if (!stream) return fail(stream.error());
  for (uint64_t cookie = 0;;) {
    const uint64_t start = cookie;
    std::vector<std::string> names;
    const auto read = volume.read_directory(**stream, start, 0, kAsRoot, [&](const ListedEntry& entry) {
      if (names.size() == kNamesAtOnce) return false;
      if (entry.name != "." && entry.name != "..") names.push_back(entry.name);
      cookie = entry.cookie;
      return true;
    });
    if (!read || cookie == start) return read;
    if (auto taken = names.empty() ? Result<void>() : take(names); !taken) return taken;
  }
}

Result<void> remove_live(Volume& volume, const SnapshotReader& reader, const NodePtr& dir, const std::string& name) {
  const auto found = find_live(volume, dir, name);
  if (!found) return fail(found.error());
  const MaybeEntry& entry = *found;
  if (!entry) return {};
  if (!entry->node->is_directory()) return volume.unlink(dir, name, kAsRoot);
  const auto emptied = for_each_live_name(volume, entry->node, [&](const std::vector<std::string>& names) {
    return reader.for_all(names.size(), [&](size_t i) { return remove_live(volume, reader, entry->node, names[i]); });
  });
  return emptied.and_then([&] { return volume.rmdir(dir, name, kAsRoot); });
}

}  // namespace voldfs::dht
