#include "mgmt/host/brick_room.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "tests/lib/private_directory.h"

namespace voldfs::mgmt {
namespace {

constexpr uint64_t kRoomMiB = 1 << 20;

TEST(BrickRoomTest, Room_IsWhatIsFreeAboveMinFree_OnceForEachDisk) {
  const BrickRoom leaving{"a", true, 0, 0, 45 * kRoomMiB}, staying{"b", false, 100 * kRoomMiB, 50 * kRoomMiB, 0};
  EXPECT_TRUE(check_room_to_leave({leaving, staying}, 5));
  const auto refused = check_room_to_leave({leaving, staying, staying}, 10);
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error(), testing::HasSubstr("45 MiB must be moved, but the other bricks have only 40 MiB"));
  EXPECT_TRUE(check_room_to_leave({leaving, {"a", false, 100 * kRoomMiB, 2 * kRoomMiB, 0}}, 1)) << "the same disk";
}

TEST(BrickRoomTest, Measure_CountsTheBricksOwnFilesOnce) {
  namespace fs = std::filesystem;
  const test::PrivateDirectory directory;
  const std::string brick = directory / "brick", absent = directory / "absent";
  fs::create_directories(brick + "/.voldfs");
  fs::create_directories(brick + "/dir");
  for (const char* name : {"/.voldfs/reserve", "/dir/file", "/../beside"})
    std::ofstream(brick + name) << std::string(kRoomMiB, 'x');
  fs::create_hard_link(brick + "/dir/file", brick + "/link");
  const auto measured = measure_bricks({{{"path", brick}, {"leaving", true}}, {{"path", absent}, {"leaving", false}}});
  EXPECT_NEAR(measured.at(brick).at("used").get<double>(), kRoomMiB, kRoomMiB / 8.0);
  EXPECT_EQ(measured.at(absent).at("device"), measured.at(brick).at("device"));
  EXPECT_GT(measured.at(absent).at("free"), 0);
}

}  // namespace
}  // namespace voldfs::mgmt
