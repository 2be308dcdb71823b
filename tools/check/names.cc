#include "tools/check/names.h"

namespace voldfs::check {

Names::Names(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map)
    : by_ordinal_(bricks_in_service(scans, map)), placement_(by_ordinal_, map) {}

const ScannedEntry* Names::find_on(uint16_t ordinal, const Id& dir, const std::string& name) const {
  const auto scan = by_ordinal_.find(ordinal);
  const ScannedDirectory* const there = scan != by_ordinal_.end() ? scan->second->directory(dir) : nullptr;
  const ScannedEntry* const entry = there ? there->entry_named(name) : nullptr;
  // A copy of a directory may lie under a name that is not its own any more.
  const bool is_copy = entry && entry->directory && entry->directory->record && !entry->is_stub() &&
                       !entry->directory->has_role(wire::kRoleHome);
  return is_copy ? nullptr : entry;
}

const ScannedEntry* Names::find(const ScannedDirectory& dir, const std::string& name) const {
  const dht::Layout* const layout = dir.record ? placement_.layout_of(*dir.record) : nullptr;
  if (!layout) return nullptr;
  const ScannedEntry* entry = find_on(layout->place(dir.id, name), dir.id, name);
  if (dir.record->epoch != 0) return entry;
  for (auto at = by_ordinal_.begin(); !entry && at != by_ordinal_.end(); ++at) entry = find_on(at->first, dir.id, name);
  return entry;
}

bool Names::lead_to(const ScannedEntry& entry) const {
  const ScannedEntry* const found = find(*entry.dir, entry.name);
  if (!found || found == &entry) return found;
  if (found->directory || (found->stub && found->stub->type == wire::ObjectType::kDirectory))
    return entry.directory;  // of which it may be a part
  return found->stub && entry.id && found->stub->object == *entry.id;
}

}  // namespace voldfs::check
