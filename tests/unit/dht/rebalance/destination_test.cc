#include "dht/rebalance/destination.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <vector>

#include "brick/base/id.h"
#include "dht/map/layout.h"
#include "dht/map/volume_map.h"

namespace voldfs::dht {
namespace {

// Bricks 1 and 2 have the first layout. Brick 3 has been added, and brick 1 now has `weight`.
VolumeMap map_with_third_brick(const Task& task, uint32_t weight) {
  VolumeMap map;
  std::vector<Target> targets;
  for (uint16_t ordinal = 1; ordinal <= 3; ++ordinal) {
    BrickEntry& brick = map.bricks.emplace_back();
    brick.id = Id::random();
    brick.ordinal = ordinal;
    targets.push_back({ordinal, brick.id, brick.weight});
  }
  map.layouts.emplace_back(1, HashRule::kXxh3Rendezvous1, std::vector{targets[0], targets[1]});
  targets[0].weight = weight;
  map.layouts.emplace_back(2, HashRule::kXxh3Rendezvous1, targets);
  map.task = task;
  return map;
}

TEST(MoverDestination, OnlyTheMinimalShareMoves) {
  const VolumeMap map = map_with_third_brick({}, 100);
  EXPECT_TRUE(moves_to_authority(map, 1, 3));
  EXPECT_FALSE(moves_to_authority(map, 1, 2));
  EXPECT_FALSE(moves_to_authority(map, 3, 1));
  EXPECT_TRUE(moves_to_authority(map_with_third_brick({}, 200), 2, 1));
}

TEST(MoverDestination, ForceMovesAllAndFixLayoutNothing) {
  EXPECT_TRUE(moves_to_authority(map_with_third_brick({.id = {}, .force = true}, 100), 1, 2));
  EXPECT_FALSE(moves_to_authority(map_with_third_brick({.id = {}, .kind = TaskKind::kFixLayout}, 100), 1, 3));
}

TEST(MoverDestination, LeavingBrick_TriesTheAuthorityAndThenTheOthers) {
  VolumeMap map = map_with_third_brick({}, 0);
  map.bricks.front().state = BrickState::kLeaving;
  const uint16_t authority = map.newest_layout().place(kRootId, "name");
  const uint16_t other = authority == 2 ? 3 : 2;
  EXPECT_EQ((std::vector{authority, other}), destinations(map, 1, kRootId, "name"));
}

}  // namespace
}  // namespace voldfs::dht
