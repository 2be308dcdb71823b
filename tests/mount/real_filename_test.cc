#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <climits>
#include <cstring>
#include <string>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/mount/calls.h"

// The question of Samba's module glusterfs_fuse.
namespace voldfs::test {
namespace {

// With the zero at its end, or the name of the errno.
std::string real_filename(int dir, const std::string& name, size_t room = NAME_MAX + 1) {
  std::string value(room, '?');
  const ssize_t size = ::fgetxattr(dir, ("glusterfs.get_real_filename:" + name).c_str(), value.data(), room);
  return size < 0 ? ::strerrorname_np(errno) : value.substr(0, static_cast<size_t>(size));
}

TEST(RealFilename, IsAString_OrENODATA_ForWhoMayListTheDirectory) {
  constexpr uid_t kNobody = 65'534;
  MountedVolume volume;
  const std::string own = volume.mount() / "d";
  const std::string other = volume.mount() / "d";
  ASSERT_EQ(fails(::mkdir(own.c_str(), 0711)), 0);
  const unique_fd dir(::open(own.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  EXPECT_EQ(real_filename(dir.get(), "report.TXT"), "ENODATA");
  make_file(other + "/Report.txt");
  EXPECT_EQ(real_filename(dir.get(), "report.TXT"), std::string("Report.txt") + '\0');
  EXPECT_EQ(real_filename(dir.get(), "report.TXT", std::strlen("Report.txt")), "ERANGE");
  Child user([&] { return ::setuid(kNobody) == 0 && real_filename(dir.get(), "report.TXT") == "EACCES" ? 0 : 1; });
  EXPECT_EQ(user.wait(20'000), 0);
}

}  // namespace
}  // namespace voldfs::test
