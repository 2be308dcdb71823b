#pragma once

#include <atomic>
#include <optional>
#include <vector>

#include "dht/components.h"
#include "dht/repair/scrub.h"
#include "dht/volume.h"

namespace voldfs::test {

// One scrub for these bricks, which are not told of it. True: no brick was away. `unnamed` is set if it fails after it
// has been everywhere.
inline Result<bool> scrub_bricks(dht::Volume& volume, const std::vector<uint16_t>& bricks,
                                 std::optional<std::vector<Id>>* unnamed = nullptr) {
  const std::atomic<bool> stop = false;
  dht::Scrub::Members members;
  for (const uint16_t brick : bricks) members[brick] = {};
  dht::Scrub scrub(volume.components().names, members, stop);
  if (const auto ran = scrub.run(); !ran) return fail(ran.error());
  for (const auto& [brick, member] : scrub.members()) {
    if (member.mended) continue;
    if (unnamed != nullptr) *unnamed = member.unnamed;
    return fail(member.mended.error());
  }
  return scrub.is_whole();
}

}  // namespace voldfs::test
