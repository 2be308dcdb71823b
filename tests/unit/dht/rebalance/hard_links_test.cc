#include "dht/rebalance/hard_links.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>

#include "brick/base/id.h"
#include "dht/rebalance/move.h"

namespace voldfs::dht {
namespace {

MovingFile one_link(uint8_t number, const std::string& name) {
  MovingFile file;
  file.object.id.bytes.back() = number;
  file.names.push_back({nullptr, name});
  return file;
}

TEST(MoverHardLinks, File_IsReturnedWithItsLastName) {
  HardLinks links;
  EXPECT_FALSE(links.add(one_link(1, "a"), 2));
  EXPECT_EQ(2U, links.add(one_link(1, "b"), 2).value_or(MovingFile{}).names.size());
  EXPECT_TRUE(links.incomplete().empty());
}

TEST(MoverHardLinks, TooManyNames_LeaveTheHighestIdsToTheNextWalk) {
  HardLinks first({}, 1);
  EXPECT_FALSE(first.add(one_link(2, "a"), 2));
  EXPECT_FALSE(first.add(one_link(1, "b"), 2));
  EXPECT_FALSE(first.add(one_link(2, "c"), 2));
  EXPECT_TRUE(first.add(one_link(1, "d"), 2));
  HardLinks second(first.ceiling().value_or(Id{}), 1);
  EXPECT_FALSE(second.add(one_link(2, "a"), 2));
  EXPECT_FALSE(second.add(one_link(1, "b"), 2));
  EXPECT_TRUE(second.add(one_link(2, "c"), 2));
  EXPECT_FALSE(second.ceiling());
}

}  // namespace
}  // namespace voldfs::dht
