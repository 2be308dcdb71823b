#include "brick/store/past/brick_dependency.h"

#include <algorithm>
#include <functional>
#include <string>

#include "brick/base/disk/listing.h"
#include "brick/store/past/records.h"
#include "brick/store/past/snapshot_view.h"

namespace voldfs::store::past {
namespace {

// Returns whether the brick had the object at the snapshot, in a role that a reader depends on.
Result<bool> is_part_of_snapshot(const SnapshotView& view, const Id& id, std::span<const uint32_t> epochs) {
  const auto entry =
      view.state({.ref = {id, {}}}).and_then([&](const InodeState& then) { return SnapshotView::describe(id, then); });
  if (!entry) return entry.error().code == ENOENT ? Result<bool>(false) : fail(entry.error());
  if (entry->type != wire::ObjectType::kDirectory || (entry->dir.role & wire::kRoleHome) != 0) return true;
  return (entry->dir.role & wire::kRoleMember) != 0 && std::ranges::find(epochs, entry->dir.epoch) != epochs.end();
}

// Calls `visit` with each name in the folder, until it returns true or fails. A merge may have removed the folder.
Result<bool> any_in_folder(int dot, const std::string& folder,
                           const std::function<Result<bool>(const char* name)>& visit) {
  Result<bool> found = false;
  const auto listed = disk().vouch(dot, folder.c_str(), nullptr).and_then([&] {
    return each_entry(dot, folder.c_str(), [&](const dirent& entry) {
      found = visit(entry.d_name);
      return found == false;
    });
  });
  return unless_absent(listed).and_then([&] { return found; });
}

}  // namespace

Result<bool> snapshot_needs_brick(Past& past, Directories& directories, uint32_t snapshot,
                                  std::span<const uint32_t> epochs, const std::atomic<bool>& stop) {
  const SnapshotView view(past, directories, snapshot);
  const auto examine_record = [&](const char* name) -> Result<bool> {
    if (stop) return fail(ECANCELED);
    const auto id = id_of_record(name);
    return id ? is_part_of_snapshot(view, *id, epochs) : false;
  };
  const auto set = past.layers.current();
  const LayerSpan layers = set->between(snapshot);
  Result<bool> found = false;
  // The newest layer comes first, because a merge moves records to older ones.
  for (size_t at = layers.size(); at-- > 0 && found == false;) {
    const std::string layer = layer_path(layers[at]->number);
    found = any_in_folder(past.dot, layer, [&](const char* bucket) {
      return any_in_folder(past.dot, layer + '/' + bucket, examine_record);
    });
  }
  return view.check().and_then([&] { return found; });
}

}  // namespace voldfs::store::past
