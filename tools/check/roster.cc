#include "tools/check/roster.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "dht/map/volume_map.h"
#include "tools/check/finding.h"
#include "tools/check/scan.h"

namespace voldfs::check {

bool is_retired(const BrickScan& scan, const dht::VolumeMap& map) {
  const dht::BrickEntry* entry = scan.identity.volume == map.volume ? map.brick(scan.identity.brick) : nullptr;
  return entry != nullptr && (entry->state == dht::BrickState::kGone || scan.identity.generation < entry->generation);
}

bool is_gone_brick(const dht::VolumeMap& map, uint16_t ordinal) {
  const dht::BrickEntry* entry = map.brick(ordinal);
  return entry != nullptr && entry->state == dht::BrickState::kGone;
}

BricksByOrdinal bricks_in_service(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map) {
  BricksByOrdinal bricks;
  for (const auto& scan : scans)
    if (!is_retired(*scan, map)) bricks[scan->identity.ordinal] = scan.get();
  return bricks;
}

bool are_all_named(const BricksByOrdinal& bricks, const dht::VolumeMap& map) {
  return std::ranges::all_of(map.bricks, [&bricks](const dht::BrickEntry& entry) {
    return entry.state == dht::BrickState::kGone || bricks.contains(entry.ordinal);
  });
}

Findings report_retired(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map) {
  const BricksByOrdinal in_service = bricks_in_service(scans, map);
  Findings findings;
  for (const auto& scan : scans) {
    if (!is_retired(*scan, map)) continue;
    const dht::BrickEntry& entry = *map.brick(scan->identity.brick);
    const bool is_outdated = scan->identity.generation < entry.generation;
    // Named without its successor, it has probably been mistaken for the brick.
    const bool is_mistaken = entry.state != dht::BrickState::kGone && !in_service.contains(entry.ordinal);
    std::string sentence = is_outdated ? "was removed or replaced with `force`" : "has been removed from the volume";
    sentence += ", and is ignored";
    if (is_mistaken) sentence += ". The brick is now " + entry.node + ':' + entry.path;
    if (!scan->objects.empty()) sentence += ". To copy its files, run voldcheck --export on this directory alone";
    findings.push_back({is_mistaken ? Severity::kError : Severity::kNote, is_outdated ? "outdated" : "gone", scan->path,
                        "/", sentence, false});
  }
  return findings;
}

}  // namespace voldfs::check
