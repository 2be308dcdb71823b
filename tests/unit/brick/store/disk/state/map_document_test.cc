#include "brick/store/disk/state/map_document.h"

#include <gtest/gtest.h>

#include "brick/base/id.h"

namespace voldfs::store {
namespace {

TEST(MapGrowth, IsNotKeptByAMapThatHasLostTheTask) {
  const MapDocument before;
  MapDocument with_task;
  with_task.moves.are_on = true;
  EXPECT_TRUE(before.is_growth_kept_by(with_task));
  EXPECT_FALSE(with_task.is_growth_kept_by(before));
}

TEST(MapGrowth, IsNotKeptByAMapThatHasLostAGeneration) {
  MapDocument before;
  before.bricks.push_back({Id::random(), 1, "/brick", 0});
  MapDocument replaced = before;
  replaced.bricks.front().generation = 1;
  EXPECT_TRUE(before.is_growth_kept_by(replaced));
  EXPECT_FALSE(replaced.is_growth_kept_by(before));
}

TEST(MapGrowth, IsNotKeptByAMapWithAnEarlierReplicaSet) {
  MapDocument before;
  before.bricks.push_back({Id::random(), 1, "/brick", 0});
  MapDocument changed = before;
  changed.bricks.front().set_version = 1;
  EXPECT_TRUE(before.is_growth_kept_by(changed));
  EXPECT_FALSE(changed.is_growth_kept_by(before));
}

}  // namespace
}  // namespace voldfs::store
