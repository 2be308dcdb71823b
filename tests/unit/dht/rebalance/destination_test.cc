#include "dht/rebalance/destination.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <cstring>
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

// The percentage of linked files that each brick has after the task, by ordinal. Bricks 1 and 2 had half each.
std::array<double, 4> linked_shares(const VolumeMap& map) {
  constexpr uint32_t kFiles = 40'000;  // 2 % are eight standard deviations
  std::array<double, 4> shares{};
  for (uint32_t i = 0; i < kFiles; ++i) {
    Id file;
    std::memcpy(file.bytes.data(), &i, sizeof i);
    SubvolumeId brick = i % 2 == 0 ? 1 : 2;
    if (const auto bricks = destinations_of_linked(map, brick, file); !bricks.empty()) brick = bricks.front();
    EXPECT_TRUE(destinations_of_linked(map, brick, file).empty());
    shares.at(brick) += 100.0 / kFiles;
  }
  return shares;
}

TEST(MoverDestination, LinkedFiles_AreSharedByWeight_AndThenStay) {
  for (const bool force : {false, true}) {
    for (const uint32_t weight : {0U, 50U, 100U, 300U}) {
      const VolumeMap map = map_with_third_brick({.id = {}, .force = force}, weight);
      const auto shares = linked_shares(map);
      for (const Target& target : map.newest_layout().targets())
        EXPECT_NEAR(shares.at(target.ordinal), 100.0 * target.weight / (weight + 200), 2) << weight << " " << force;
    }
  }
}

TEST(MoverDestination, LinkedFilesOfAReplacedBrick_GoToItsSuccessor) {
  VolumeMap map = map_with_third_brick({}, 100);
  map.bricks.front().state = BrickState::kLeaving;
  map.layouts.back() = Layout(2, HashRule::kXxh3Rendezvous1, {{2, map.bricks[1].id, 100}, {3, map.bricks[0].id, 100}});
  EXPECT_NEAR(linked_shares(map)[3], 50, 0.001);
}

}  // namespace
}  // namespace voldfs::dht
