#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include <filesystem>
#include <fstream>

#include "brick/base/config/volume_options.h"
#include "brick/base/unique_fd.h"
#include "mgmt/host/brick_room.h"
#include "mgmt/host/examine_space.h"
#include "tests/unit/brick/store/loop_disk.h"

namespace voldfs::mgmt {
namespace {

// The brick has a disk of 300 MiB, and one file of 8 MiB that the tests clone.
class BrickWithClones : public testing::TestWithParam<const char*> {
 protected:
  BrickWithClones() {
    map_.name = "vol";
    map_.options[kReflinkCopiesOption.key] = "on";
    brick_.is_replica = true;
    brick_.path = disk_.path();
    std::ofstream(brick_.path + "/image") << std::string(size_t{8} << 20U, 'x');
  }

  void add_clones(int count) {
    const unique_fd image(::open((brick_.path + "/image").c_str(), O_RDONLY | O_CLOEXEC));
    for (; count > 0; --count) {
      const std::string path = brick_.path + "/" + std::to_string(clones_++);
      const unique_fd clone(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
      ASSERT_EQ(::ioctl(clone.get(), FICLONE, image.get()), 0);
    }
  }
  Json findings() const {
    struct statvfs space {};
    EXPECT_EQ(::statvfs(brick_.path.c_str(), &space), 0);
    return examine_shared_blocks(map_, brick_, space, INT64_MAX);
  }
  // Plans a heal to an empty disk of the same size.
  Explained<void> check_heal() const {
    const auto from = room_in(measure_bricks({{{"path", brick_.path}, {"leaving", true}}}), "host", brick_.path);
    return check_room_to_copy({{"new", from.value(), {"other", false, from.value().total, from.value().total, 0}}});
  }

  const store::LoopDisk disk_{GetParam()};
  dht::VolumeMap map_;
  BrickInstance brick_;
  int clones_ = 0;
};

TEST_P(BrickWithClones, Files_ExceedTheDisk_DoctorWarnsAndAHealIsRefused) {
  add_clones(20);
  EXPECT_EQ(findings().size(), 0);
  EXPECT_TRUE(check_heal());

  add_clones(20);
  EXPECT_THAT(findings().dump(), testing::HasSubstr("A heal would need at least 3"));
  const auto refused = check_heal();
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error(), testing::HasSubstr("Choose a larger disk"));

  brick_.is_replica = false;
  EXPECT_EQ(findings().size(), 0) << "A plain brick is never healed.";
}

INSTANTIATE_TEST_SUITE_P(, BrickWithClones, testing::Values("xfs", "btrfs"),
                         [](const auto& each) { return std::string(each.param); });

}  // namespace
}  // namespace voldfs::mgmt
