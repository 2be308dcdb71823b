#include "mgmt/host/examine_space.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace voldfs::mgmt {
namespace {

// A replica on a disk with 100,000 blocks of 4 KiB, and as many inodes.
class ExamineSpace : public testing::Test {
 protected:
  ExamineSpace() { map_.name = "vol", brick_.is_replica = true; }

  // "SEVERITY: WHAT -> REMEDY", a line each.
  std::string said(uint64_t free_blocks, uint64_t free_inodes, uint64_t inodes = 100'000) const {
    struct statvfs disk {};
    disk.f_frsize = 4096, disk.f_blocks = 100'000, disk.f_bavail = free_blocks;
    disk.f_files = inodes, disk.f_favail = free_inodes;
    std::string text;
    for (const Json& each : examine_space(map_, brick_, disk))
      text += each.value("severity", "") + ": " + each.value("what", "") + " -> " + each.value("mend", "") + "\n";
    return text;
  }

  dht::VolumeMap map_;
  BrickInstance brick_;
};

TEST_F(ExamineSpace, DefaultMinFree_WarnsBelowFivePercent_AndIsAnErrorAtOne) {
  EXPECT_EQ(said(5'000, 10'000), "");
  EXPECT_THAT(said(4'999, 10'000), testing::ContainsRegex("^warning: .*only 4 % of its file system"));
  EXPECT_THAT(said(1'000, 10'000), testing::ContainsRegex("^error: .*it is full.*fail with ENOSPC\\. ->"));
  EXPECT_THAT(said(1'000, 10'000), testing::Not(testing::HasSubstr("volume set")));
  brick_.is_replica = false;
  EXPECT_THAT(said(1'000, 10'000), testing::HasSubstr("once the remaining space is used up"));
}

TEST_F(ExamineSpace, HigherMinFree_MovesTheLimitsOfBlocksAndInodes) {
  map_.options["brick.min-free"] = "20";
  EXPECT_EQ(said(24'000, 24'000), "");
  EXPECT_THAT(said(23'000, 24'000), testing::StartsWith("warning: "));
  EXPECT_THAT(said(24'000, 23'000), testing::ContainsRegex("^warning: .*24 % of its inodes"));
  // The next write of 1 MiB is refused here.
  EXPECT_THAT(said(20'255, 24'000), testing::ContainsRegex("^error: .*voldctl volume set vol brick.min-free 1\n"));
  EXPECT_THAT(said(24'000, 20'000), testing::ContainsRegex("^error: .*20 % of its inodes are free"));
  brick_.is_witness = true;
  EXPECT_EQ(said(15'000, 15'000), "");
}

TEST_F(ExamineSpace, NoMinFree_AFullDiskIsStillAnError) {
  map_.options["brick.min-free"] = "0";
  EXPECT_THAT(said(3, 50'000), testing::StartsWith("error: "));
  EXPECT_THAT(said(50'000, 0), testing::StartsWith("error: "));
  EXPECT_EQ(said(50'000, 0, 0), "") << "btrfs has no fixed number of inodes";
}

}  // namespace
}  // namespace voldfs::mgmt
