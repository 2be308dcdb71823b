#include "brick/base/disk/former_use.h"

#include <gmock/gmock.h>
#include <linux/capability.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <filesystem>
#include <thread>

#include "tests/lib/failing_call.h"
#include "tests/unit/brick/store/scratch_directory.h"

namespace voldfs {
namespace {

// Of this thread alone (capabilities(7)).
void give_up_sys_admin() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct data[2]{};
  ASSERT_EQ(0, ::syscall(SYS_capget, &header, data));
  data[0].effective &= ~(1u << CAP_SYS_ADMIN);
  ASSERT_EQ(0, ::syscall(SYS_capset, &header, data));
}

TEST(FormerUse, AttributesCannotBeSeen_SaysSo) {
  const store::ScratchDirectory scratch;
  const std::string directory = scratch.path();
  EXPECT_EQ("", former_use(directory));
  std::thread([&] {
    give_up_sys_admin();
    EXPECT_EQ("", former_use(directory)) << "it is empty";
  }).join();
  std::filesystem::create_directory(directory + "/dir");
  EXPECT_EQ("", former_use(directory));
  ASSERT_EQ(0, ::setxattr(directory.c_str(), "trusted.voldfs.id", "x", 1, 0));
  EXPECT_THAT(former_use(directory), testing::HasSubstr("files of another volume"));
  std::thread([&] {
    give_up_sys_admin();
    EXPECT_THAT(former_use(directory), testing::HasSubstr("CAP_SYS_ADMIN"));
  }).join();
}

TEST(FormerUse, AttributesCannotBeRead_SaysSo) {
  const store::ScratchDirectory scratch;
  std::filesystem::create_directory(scratch / "dir");
  test::with_failing_call({SYS_getxattr, EIO},
                          [&] { EXPECT_THAT(former_use(scratch.path()), testing::HasSubstr("another volume failed: ")); });
}

}  // namespace
}  // namespace voldfs
