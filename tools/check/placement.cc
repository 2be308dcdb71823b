#include "tools/check/placement.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <tuple>

#include "brick/base/id.h"
#include "brick/wire/types.h"
#include "dht/map/layout.h"
#include "dht/map/volume_map.h"
#include "tools/check/roster.h"
#include "tools/check/scan.h"

namespace voldfs::check {
namespace {

uint32_t generation_of(const wire::DirRecord& record) { return wire::age_of_record(record).first; }

std::tuple<uint32_t, bool, uint64_t> standing_of(const wire::DirRecord& record) {
  const bool is_home = (record.role & (wire::kRoleHome | wire::kRoleFound)) == wire::kRoleHome;
  return {generation_of(record), is_home, record.change};
}

}  // namespace

bool must_be_current(const ScannedDirectory& copy, uint16_t ordinal) {
  return copy.has_role(wire::kRoleHome) || (copy.has_role(wire::kRoleMember) && copy.record->set.has(ordinal)) ||
         (copy.has_role(wire::kRoleBackup) && copy.record->backup == ordinal);
}

Placement::Placement(const BricksByOrdinal& bricks, const dht::VolumeMap& map) : map_(map) {
  if (!map.task) return;
  const bool has_all = are_all_named(bricks, map);
  for (const auto& [ordinal, scan] : bricks) {
    for (const auto& copy : scan->directories) {
      if (!copy->record || copy->id.is_none()) continue;
      const wire::DirRecord& record = *copy->record;
      Newest& newest = newest_[copy->id];
      if (map.layout(record.epoch) != nullptr) newest.epoch = std::max(newest.epoch, record.epoch);
      if (newest.record == nullptr || standing_of(*newest.record) < standing_of(record)) newest.record = &record;
      // The root of an empty disk has what the map said, until the brick has asked the others.
      const bool is_guess = copy->id == kRootId && scan->owes_scrub && record.change <= 1;
      newest.is_known |= has_all || (must_be_current(*copy, ordinal) && !is_guess);
    }
  }
}

wire::DirRecord Placement::current(wire::DirRecord record) const {
  const auto found = newest_.find(record.id);
  if (found == newest_.end()) return record;
  const auto& [epoch, newest, is_known] = found->second;
  if (epoch > 1) record.epoch = std::max(record.epoch, epoch);
  // A brick takes its root's first home from the map, which may name the next home before the handover.
  const bool is_by_map = record.id == kRootId && generation_of(record) == wire::kFirstGeneration;
  if (generation_of(record) < generation_of(*newest) || (is_by_map && record.home != newest->home)) {
    record.home_generation = newest->home_generation;
    record.home = newest->home;
    record.backup = newest->backup;
  }
  return record;
}

bool Placement::is_known(const Id& dir) const {
  const auto found = newest_.find(dir);
  return found == newest_.end() || found->second.is_known;
}

const dht::Layout* Placement::layout_of(const wire::DirRecord& dir) const {
  const dht::Layout* layout = map_.layout(current(dir).epoch);
  return layout == &map_.newest_layout() || is_known(dir.id) ? layout : nullptr;
}

uint16_t Placement::hashed(const wire::DirRecord& dir, const std::string& name) const {
  const dht::Layout* layout = layout_of(dir);
  return layout == nullptr ? uint16_t{0} : layout->place(dir.id, name);
}

uint16_t Placement::authority_of(const ScannedDirectory& dir, const std::string& name) const {
  return dir.record && current(*dir.record).epoch != 0 ? hashed(*dir.record, name) : uint16_t{0};
}

bool Placement::is_shadow(const BrickScan& scan, const ScannedEntry& entry) const {
  if (!map_.task || !entry.stub || entry.stub->type == wire::ObjectType::kDirectory) return false;
  const uint16_t own = scan.identity.ordinal;
  const uint16_t authority = authority_of(*entry.dir, entry.name);
  return authority != 0 && authority != own && std::ranges::any_of(map_.layouts, [&](const dht::Layout& layout) {
           return layout.place(entry.dir->id, entry.name) == own;
         });
}

}  // namespace voldfs::check
