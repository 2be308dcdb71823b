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

TEST(ScopeProperties, OddDirectory_GivesWhatSystemdAccepts) {
  const ScopeProperties latin1 = scope_properties("/caf\xe9\n");
  EXPECT_EQ(latin1.description, R"(voldfs at "/caf\xE9\x0A")");
  EXPECT_EQ(latin1.before, R"(caf\xe9\x0a.mount)");
  EXPECT_EQ(scope_properties("/" + std::string(249, 'x')).before.size(), 255U);
  EXPECT_EQ(scope_properties("/" + std::string(250, 'x')).before, "remote-fs-pre.target");
}

}  // namespace
}  // namespace voldfs::fuse
