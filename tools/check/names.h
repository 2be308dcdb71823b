#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tools/check/placement.h"
#include "tools/check/roster.h"
#include "tools/check/scan.h"

namespace voldfs::check {

// What a mount shows under a name where several bricks have something there (disk-format.md, rules 1 and 4). Borrows what
// it is made of.
class Names {
 public:
  Names(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map);

  const Placement& placement() const { return placement_; }

  // The authority's entry; where that has none, in a directory of epoch 0, the first brick's. Null: no brick's.
  const ScannedEntry* find(const ScannedDirectory& dir, const std::string& name) const;
  // Whether the entry is what its name leads to.
  bool lead_to(const ScannedEntry& entry) const;

 private:
  const ScannedEntry* find_on(uint16_t ordinal, const Id& dir, const std::string& name) const;

  const BricksByOrdinal by_ordinal_;
  const Placement placement_;
};

}  // namespace voldfs::check
