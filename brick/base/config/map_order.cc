#include "brick/base/config/map_order.h"

#include <algorithm>

namespace voldfs {

bool MapAge::descends_from(const Id& other_incarnation) const {
  return !other_incarnation.is_none() &&
         std::find(ancestors.begin(), ancestors.end(), other_incarnation) != ancestors.end();
}

MapOrder compare_maps(const MapAge& have, const MapAge& found) {
  if (have.volume != found.volume) return MapOrder::kOtherVolume;
  if (have.incarnation == found.incarnation) {
    if (have.version == found.version) return MapOrder::kSame;
    return have.version < found.version ? MapOrder::kNewer : MapOrder::kOlder;
  }
  if (found.descends_from(have.incarnation)) return MapOrder::kNewer;
  if (have.descends_from(found.incarnation)) return MapOrder::kOlder;
  return MapOrder::kSibling;
}

}  // namespace voldfs
