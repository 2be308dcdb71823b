#include "fuse/daemon/under_systemd.h"

#include <gtest/gtest.h>

namespace voldfs::fuse {
namespace {

// Each as `systemd-escape --path --suffix=mount` has it.
TEST(MountUnit, IsNamedAsSystemdDoes) {
  EXPECT_EQ(mount_unit("/"), "-.mount");
  EXPECT_EQ(mount_unit("/mnt"), "mnt.mount");
  EXPECT_EQ(mount_unit("/srv/my-data"), "srv-my\\x2ddata.mount");
  EXPECT_EQ(mount_unit("/.hidden/a.b"), "\\x2ehidden-a.b.mount");
  EXPECT_EQ(mount_unit("/a b/\xc3\xa4_1:2"), "a\\x20b-\\xc3\\xa4_1:2.mount");
}

}  // namespace
}  // namespace voldfs::fuse
