#include "fuse/options/mount_source.h"

#include <gmock/gmock.h>
#include <sys/sysmacros.h>

#include "brick/base/disk/mount_entry.h"
#include "fuse/options/mount_paths.h"

namespace voldfs::fuse {
namespace {

TEST(MountSource, FormsOfMountGlusterfs_AreTaken) {
  struct Case {
    const char* text;
    std::vector<std::string> servers;
    const char* subdirectory;
  };
  const Case cases[] = {{"a:/vol", {"a"}, ""},
                        {"a:vol", {"a"}, ""},
                        {"a,b:vol/x/y/", {"a", "b"}, "x/y"},
                        {"a, b:/vol", {"a", "b"}, ""},
                        {"a://vol//x/./z/../y", {"a"}, "x/y"},
                        {"a:/vol/x:/y:z", {"a"}, "x:/y:z"},
                        {"::1:/vol", {"::1"}, ""},
                        {"::1:vol", {"::1"}, ""},
                        {"2001:db8:::/vol", {"2001:db8::"}, ""},
                        {"[2001:DB8::1],b,2001:db8::2:/vol/x", {"2001:db8::1", "b", "2001:db8::2"}, "x"},
                        {"[fe80::1%eth0]:vol", {"fe80::1%eth0"}, ""}};
  for (const Case& each : cases) {
    const auto source = MountSource::parse(each.text);
    ASSERT_TRUE(source) << source.error();
    EXPECT_EQ(source->servers, each.servers) << each.text;
    EXPECT_EQ(source->volume, "vol") << each.text;
    EXPECT_EQ(source->subdirectory, each.subdirectory) << each.text;
  }
}

TEST(MountSource, Malformed_IsRefusedWithTheCause) {
  const std::pair<const char*, const char*> cases[] = {{":/vol", "no server"},
                                                       {"a:", "name is missing"},
                                                       {"a:/", "name is missing"},
                                                       {"a:/../vol", "name is missing"},
                                                       {"a:/vol/../other", "not in the volume"},
                                                       {"a:24108:/vol", "server-port="},
                                                       {"[::1]:24108:/vol", "server-port="},
                                                       {"[::1:/vol", "not a host name or address"},
                                                       {"no-such-server/vol", "SERVER:/VOLUME"},
                                                       {"/no/such:/map", "volume map /no/such:/map"}};
  for (const auto& [text, cause] : cases) {
    const auto source = MountSource::parse(text);
    ASSERT_FALSE(source) << text;
    EXPECT_THAT(source.error(), testing::HasSubstr(cause));
  }
}

TEST(MountPaths, DefaultLog_HasANameThatFits) {
  EXPECT_EQ(default_log_file("/mnt/a b"), "/var/log/voldfs/mnt-a b.log");
  EXPECT_EQ(default_log_file("/" + std::string(200, 'a') + "/" + std::string(200, 'b')),
            "/var/log/voldfs/" + std::string(50, 'a') + "-" + std::string(200, 'b') + ".log");
}

TEST(MountTable, EscapedPathsAndOptionalFields_AreRead) {
  const auto mounts = parse_mountinfo(
      "36 35 98:0 / / rw - ext4 /dev/root rw\n"
      "40 36 0:52 /x\\040y /mnt/a\\040-\\040b\r\\134 rw shared:1 master:2 - fuse.voldfs a:/vol rw\n");
  ASSERT_EQ(mounts.size(), 2u);
  EXPECT_EQ(mounts[1].id, 40u);
  EXPECT_EQ(mounts[1].number, makedev(0, 52));
  EXPECT_EQ(mounts[1].directory, "/mnt/a - b\r\\");
  EXPECT_EQ(mounts[1].type, "fuse.voldfs");
}

}  // namespace
}  // namespace voldfs::fuse
