#include "brick/base/config/map_order.h"

#include <gtest/gtest.h>

namespace voldfs {
namespace {

Id id_of(uint8_t number) {
  Id id;
  id.bytes.fill(number);
  return id;
}

const Id kVolume = id_of(1), kFirst = id_of(10), kSecond = id_of(11), kThird = id_of(12);

// Which of the two is newer does not depend on which one is asked for.
void expect_newer(const MapAge& newer, const MapAge& older) {
  EXPECT_EQ(compare_maps(older, newer), MapOrder::kNewer);
  EXPECT_EQ(compare_maps(newer, older), MapOrder::kOlder);
}

TEST(MapOrder_Compare, SameIncarnation_HigherVersionIsNewer) {
  const MapAge have{kVolume, kFirst, {}, 7};
  EXPECT_EQ(compare_maps(have, have), MapOrder::kSame);
  expect_newer({kVolume, kFirst, {}, 8}, have);
}

TEST(MapOrder_Compare, Descendant_IsNewerWhateverItsVersion) {
  const MapAge have{kVolume, kFirst, {}, 7};
  expect_newer({kVolume, kSecond, {kFirst}, 1}, have);
  expect_newer({kVolume, kThird, {kSecond, kFirst}, 1}, have);
}

TEST(MapOrder_Compare, NeitherDescends_AreSiblings) {
  const MapAge one{kVolume, kSecond, {kFirst}, 1}, other{kVolume, kThird, {kFirst}, 2};
  EXPECT_EQ(compare_maps(one, other), MapOrder::kSibling);
  EXPECT_EQ(compare_maps(other, one), MapOrder::kSibling);
}

TEST(MapOrder_Compare, NoIncarnation_HasNoDescendants) {
  EXPECT_EQ(compare_maps({kVolume, {}, {}, 1}, {kVolume, kFirst, {Id{}}, 2}), MapOrder::kSibling);
}

TEST(MapOrder_Compare, OtherVolume_IsNeverNewer) {
  EXPECT_EQ(compare_maps({kVolume, kFirst, {}, 7}, {id_of(2), kFirst, {}, 8}), MapOrder::kOtherVolume);
}

}  // namespace
}  // namespace voldfs
