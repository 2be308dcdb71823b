#include "mgmt/state/added_weight.h"

#include <algorithm>
#include <cmath>

namespace voldfs::mgmt {

uint32_t added_weight(const dht::VolumeMap& map, const std::map<Id, uint64_t>& sizes, uint64_t size) {
  double all_weights = 0, count = 0, measured_weights = 0, measured_bytes = 0;
  for (const dht::BrickEntry& brick : map.bricks) {
    if (brick.weight == 0 || brick.state != dht::BrickState::kActive) continue;
    all_weights += brick.weight;
    ++count;
    const auto known = sizes.find(brick.id);
    if (known == sizes.end() || known->second == 0) continue;
    measured_weights += brick.weight;
    measured_bytes += static_cast<double>(known->second);
  }
  const double weight = measured_bytes > 0 ? measured_weights * static_cast<double>(size) / measured_bytes
                                           : all_weights / std::max(count, 1.0);
  return static_cast<uint32_t>(std::clamp<double>(std::round(weight), 1, UINT32_MAX));
}

}  // namespace voldfs::mgmt
