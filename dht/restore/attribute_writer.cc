#include "dht/restore/attribute_writer.h"

#include <algorithm>

#include "brick/base/disk/xattr_names.h"
#include "brick/wire/statx.h"
#include "dht/restore/snapshot_pair.h"

namespace voldfs::dht {
namespace {

// xfs lists each ACL a second time, under a name of its own. Removing that name would remove the ACL.
bool is_ignored_xattr(std::string_view name, const WantedXattrs& wanted) {
  return name.starts_with("trusted.SGI_ACL_") || (wanted.is_from_other_host && store::is_host_xattr(name));
}

struct XattrChanges {
  std::vector<std::string> to_remove{}, to_set{};

  bool is_empty() const { return to_remove.empty() && to_set.empty(); }
};

Result<XattrChanges> compare_xattrs(Volume& volume, const WantedXattrs& wanted, const NodePtr& node) {
  const auto list = volume.listxattr(node, kAsRoot);
  if (!list) return fail(list.error());
  const std::vector<std::string_view> names = wire::split_texts(*list);
  XattrChanges changes;
  for (const std::string_view name : names)
    if (!wanted.all.contains(name) && !is_ignored_xattr(name, wanted)) changes.to_remove.emplace_back(name);
  for (const auto& [name, value] : wanted.all) {
    if (is_ignored_xattr(name, wanted)) continue;
    const auto has = std::ranges::count(names, name) != 0 ? volume.getxattr(node, name, kAsRoot) : fail(ENODATA);
    if (!has && has.error().code != ENODATA) return fail(has.error());
    if (has != value) changes.to_set.push_back(name);
  }
  return changes;
}

// Returns true if it has changed any attribute.
Result<bool> write_xattrs(Volume& volume, const WantedXattrs& wanted, const NodePtr& node) {
  const auto changes = compare_xattrs(volume, wanted, node);
  if (!changes) return fail(changes.error());
  for (const std::string& name : changes->to_remove)
    if (auto removed = volume.removexattr(node, name, kAsRoot); !removed) return fail(removed.error());
  for (const std::string& name : changes->to_set)
    if (auto set = volume.setxattr(node, name, wanted.all.at(name), 0, kAsRoot); !set) return fail(set.error());
  return !changes->is_empty();
}

}  // namespace

Result<bool> has_xattrs(Volume& volume, const WantedXattrs& wanted, const NodePtr& node) {
  return compare_xattrs(volume, wanted, node).map([](const XattrChanges& changes) { return changes.is_empty(); });
}

Result<void> write_attributes(Volume& volume, const SnapshotObject& object, const WantedXattrs& xattrs,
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
