#include "dht/restore/attribute_writer.h"

#include "brick/wire/statx.h"
#include "dht/restore/snapshot_pair.h"

namespace voldfs::dht {
namespace {

// Returns true if it has changed any attribute.
Result<bool> write_xattrs(Volume& volume, const SnapshotXattrs& wanted, const NodePtr& node) {
  const auto has = live_xattrs(volume, node);
  if (!has) return fail(has.error());
  for (const auto& [name, value] : *has) {
    if (wanted.contains(name)) continue;
    if (auto removed = volume.removexattr(node, name, kAsRoot); !removed) return fail(removed.error());
  }
  for (const auto& [name, value] : wanted) {
    if (const auto found = has->find(name); found != has->end() && found->second == value) continue;
    if (auto set = volume.setxattr(node, name, value, 0, kAsRoot); !set) return fail(set.error());
  }
  return *has != wanted;
}

}  // namespace

Result<SnapshotXattrs> live_xattrs(Volume& volume, const NodePtr& node) {
  const auto list = volume.listxattr(node, kAsRoot);
  if (!list) return fail(list.error());
  SnapshotXattrs all;
  for (const std::string_view name : wire::split_texts(*list)) {
    auto value = volume.getxattr(node, name, kAsRoot);
    if (value) all.emplace(name, std::move(*value));
    else if (value.error().code != ENODATA) return fail(value.error());
  }
  return all;
}

Result<void> write_attributes(Volume& volume, const SnapshotObject& object, const SnapshotXattrs& xattrs,
                              const Entry& live, bool is_stale) {
  const auto set = [&](uint32_t valid) {
    return volume.setattr(live.node, nullptr, object.attr, valid, kAsRoot).map([](const Entry&) {});
  };
  const wire::Attr &wanted = object.attr, &has = live.attr;
  const bool changes_owner = has.uid != wanted.uid || has.gid != wanted.gid;
  if (changes_owner)
    if (auto owned = set(wire::kSetOwners); !owned) return owned;
  const auto changed_xattrs = write_xattrs(volume, xattrs, live.node);
  if (!changed_xattrs) return fail(changed_xattrs.error());
  if (is_stale || changes_owner || *changed_xattrs || has.mode != wanted.mode || !have_same_mtime(has, wanted))
    return set(wire::kSetAtime | wire::kSetMtime | (object.type == wire::ObjectType::kSymlink ? 0 : wire::kSetMode));
  return has.atime != wanted.atime || has.atime_ns != wanted.atime_ns ? set(wire::kSetAtime) : Result<void>();
}

}  // namespace voldfs::dht
