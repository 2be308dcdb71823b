#include "dht/mirror/link_table.h"

#include <fmt/format.h>
#include <xxhash.h>

namespace voldfs::dht {

Result<NodePtr> LinkTable::directory() {
  const MutexLock lock(mutex_);
  if (directory_) return directory_;
  auto entry = volume_.mkdir(volume_.root(), name_, 0700, kAsRoot);
  if (!entry && entry.error().code == EEXIST) entry = volume_.lookup(volume_.root(), name_, kAsRoot);
  if (!entry) return fail(entry.error());
  return directory_ = entry->node;
}

Result<std::optional<bool>> LinkTable::claim(const NodePtr& table, const Entry& live, const Id& id,
                                             const std::string& path) {
  const XXH128_hash_t hash = XXH3_128bits(path.data(), path.size());
  const std::string name = live.node->id().hex() + ".claim";
  const std::string text = fmt::format("{}-{:x}-{:x}", id.hex(), hash.high64, hash.low64);
  const auto made = volume_.symlink(table, name, text, kAsRoot);
  if (made || made.error().code != EEXIST) return made.map([](const Entry&) { return std::optional(true); });
  return volume_.lookup(table, name, kAsRoot)
      .and_then([&](const Entry& entry) { return volume_.readlink(entry.node, kAsRoot); })
      .map([&](const std::string& other) {
        return other.starts_with(id.hex()) ? std::optional(other == text) : std::nullopt;
      });
}

Result<std::optional<LinkTable::Placed>> LinkTable::find(const NodePtr& table, const Id& id, const std::string& path) {
  const auto found = find_live(volume_, table, id.hex());
  if (!found) return fail(found.error());
  const MaybeEntry& live = *found;
  if (!live) return std::nullopt;
  const auto claimed = live->lost ? std::optional<bool>() : claim(table, *live, id, path);
  if (!claimed) return fail(claimed.error());
  if (const std::optional<bool>& is_first = *claimed) return Placed{*live, *is_first};
  return volume_.unlink(table, id.hex(), kAsRoot).map([] { return std::optional<Placed>(); });
}

Result<LinkTable::Placed> LinkTable::place(const SnapshotObject& source, const NodePtr& dir, const std::string& path,
                                           MaybeEntry live, const std::function<Result<Entry>()>& create) {
  const MutexLock lock(file_mutexes_.at(source.id().bytes.back()));
  const auto table = directory();
  const auto found = table ? find(*table, source.id(), path) : fail(table.error());
  if (!found) return fail(found.error());
  const auto vacate = [&] { return live ? volume_.unlink(dir, source.name, kAsRoot) : Result<void>(); };
  if (const std::optional<Placed>& known = *found) {
    if (live && live->node == known->live.node) return *known;
    return vacate()
        .and_then([&] { return volume_.link(known->live.node, dir, source.name, kAsRoot); })
        .map([&](const Entry&) { return *known; });
  }

  auto claimed = live ? claim(*table, *live, source.id(), path) : std::optional<bool>();
  if (claimed && !*claimed) {
    const auto made = vacate().and_then(create);
    if (!made) return fail(made.error());
    live = *made;
    claimed = claim(*table, *live, source.id(), path);
  }
  if (!claimed || !live) return fail(claimed ? Error(EIO) : claimed.error());
  return volume_.link(live->node, *table, source.id().hex(), kAsRoot).map([&](const Entry&) {
    return Placed{*live, claimed->value_or(true)};
  });
}

}  // namespace voldfs::dht
