#pragma once

#include <cstdint>
#include <vector>

#include "brick/base/id.h"

// Which of two maps of a volume is in force. The rule is in docs/design/placement.md; bricks and mounts follow
// the same one.
namespace voldfs {

// How far a map has come.
struct MapAge {
  Id volume;
  Id incarnation;
  std::vector<Id> ancestors;  // incarnations: its parent and those before it, the newest first
  uint64_t version = 0;

  bool descends_from(const Id& other_incarnation) const;
  bool operator==(const MapAge&) const = default;
};

// What `found` is to `have`, which it replaces only if it is newer: a later version of the same incarnation, or of a
// descendant. kSibling: neither descends from the other; both are refused until a human decides.
enum class MapOrder { kNewer, kSame, kOlder, kSibling, kOtherVolume };
MapOrder compare_maps(const MapAge& have, const MapAge& found);

}  // namespace voldfs
