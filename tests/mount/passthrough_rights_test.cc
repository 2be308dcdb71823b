#include <fcntl.h>
#include <linux/capability.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cstring>
#include <functional>
#include <string>
#include <utility>

#include "tests/mount/passthrough.h"

// Who may write to a file that the kernel writes past the daemon, and what a write takes away from it.
namespace voldfs::test {
namespace {

constexpr uid_t kPlainUser = 1234;

using PassthroughRights = Passthrough;

mode_t mode_of(const std::string& path) {
  struct stat found {};
  return ::stat(path.c_str(), &found) == 0 ? found.st_mode & 07777 : 0;
}

// In a process of its own, as a user who is not root.
int as_user(const std::function<int()>& run, uid_t user = kPlainUser) {
  const pid_t child = ::fork();
  if (child == 0) ::_exit(::setresgid(user, user, user) == 0 && ::setresuid(user, user, user) == 0 ? run() : 99);
  int status = 0;
  ::waitpid(child, &status, 0);
  return WIFEXITED(status) ? WEXITSTATUS(status) : 256;
}

// The kernel lets the owner change a file, and goes by the one that it knows.
TEST_F(PassthroughRights, Owner_ChangedByTheOtherMountWhileOpen_IsKnownAtOnce) {
  ASSERT_EQ(::chmod(a_.c_str(), 0755), 0);
  const int fd = ::open(a("f").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0644);
  ASSERT_GE(fd, 0);
  for (const auto& [by, other] : {std::pair(a("f"), b("f")), std::pair(b("f"), a("f"))}) {
    for (const uid_t user : {kPlainUser, kPlainUser + 1}) {
      EXPECT_GE(size_of(other), 0);  // its kernel knows the name, and the owner so far
      ASSERT_EQ(::chown(by.c_str(), user, user), 0);
      const auto change = [&other] { return ::chmod(other.c_str(), 0600) == 0 ? 0 : errno; };
      EXPECT_EQ(as_user(change, user), 0) << other;
      EXPECT_EQ(as_user(change, user + 10), EPERM) << other;
    }
  }
  ::close(fd);
}

TEST_F(PassthroughRights, SuidSgid_AreTakenAwayByAWrite_AndSuchFilesStayOut) {
  ::close(make(a("f"), "program"));
  ASSERT_EQ(::chmod(a("f").c_str(), 06777), 0);
  EXPECT_EQ(as_user([&] {
              const int fd = ::open(a("f").c_str(), O_WRONLY);
              return fd >= 0 && ::write(fd, "x", 1) == 1 ? 0 : errno;
            }),
            0);
  EXPECT_EQ(volume_.requests(0, "write"), 1u);
  EXPECT_EQ(mode_of(a("f")), 0777u);
  EXPECT_EQ(mode_of(b("f")), 0777u);
  // Root's write takes nothing away.
  ASSERT_EQ(::chmod(a("f").c_str(), 06777), 0);
  const int fd = ::open(a("f").c_str(), O_WRONLY);
  EXPECT_EQ(::write(fd, "x", 1), 1);
  ::close(fd);
  EXPECT_EQ(mode_of(a("f")), 06777u);
  ASSERT_EQ(::truncate(a("f").c_str(), 1), 0);
}

TEST_F(PassthroughRights, SuidGivenWhileOpen_IsTakenAwayByAWrite) {
  ::close(make(a("f"), "program"));
  ASSERT_EQ(::chmod(a("f").c_str(), 0777), 0);
  EXPECT_EQ(as_user([&] {
              const int fd = ::open(a("f").c_str(), O_WRONLY);
              if (fd < 0) return 1;
              return ::write(fd, "x", 1) == 1 ? 0 : 2;
            }),
            0);
  const int fd = ::open(a("f").c_str(), O_WRONLY);
  ASSERT_EQ(::chmod(b("f").c_str(), 04777), 0);
  EXPECT_EQ(mode_of(a("f")), 04777u);
  EXPECT_EQ(as_user([&] { return ::write(fd, "y", 1) == 1 ? 0 : errno; }), 0);
  EXPECT_EQ(mode_of(a("f")), 0777u);
  EXPECT_EQ(mode_of(b("f")), 0777u);
  // A second open, now beside the first: written by way of the brick.
  ASSERT_EQ(::chmod(b("f").c_str(), 04777), 0);
  EXPECT_EQ(as_user([&] {
              const int beside = ::open(a("f").c_str(), O_RDWR);
              if (beside < 0 || ::pwrite(beside, "z", 1, 0) != 1) return errno;
              char byte = 0;
              return ::pread(beside, &byte, 1, 0) == 1 && byte == 'z' ? 0 : 250;
            }),
            0);
  EXPECT_EQ(mode_of(a("f")), 0777u);
  EXPECT_EQ(volume_.requests(0, "write"), 1u);
  EXPECT_EQ(::fsync(fd), 0);
  ::close(fd);
}

TEST_F(PassthroughRights, SuidGivenWhileOpen_IsTakenAwayByADirectWrite) {
  alignas(4096) static const char block[4096] = {};
  const int fd = ::open(a("f").c_str(), O_CREAT | O_WRONLY | O_DIRECT | O_CLOEXEC, 0777);
  ASSERT_EQ(::chmod(b("f").c_str(), 04777), 0);
  for (const std::string& path : {a("f"), b("f")}) EXPECT_EQ(mode_of(path), 04777u);
  EXPECT_EQ(as_user([&] { return ::write(fd, block, sizeof block) > 0 ? 0 : errno; }), 0);
  for (const std::string& path : {a("f"), b("f")}) EXPECT_EQ(mode_of(path), 0777u) << path;
  ::close(fd);
}

TEST_F(PassthroughRights, FileCapability_IsTakenAwayByAWrite) {
  ::close(make(a("f"), "program"));
  vfs_cap_data capability{};
  capability.magic_etc = VFS_CAP_REVISION_2 | VFS_CAP_FLAGS_EFFECTIVE;
  capability.data[0].permitted = 1u << CAP_NET_RAW;
  ASSERT_EQ(::setxattr(a("f").c_str(), "security.capability", &capability, sizeof capability, 0), 0)
      << std::strerror(errno);
  const int fd = ::open(a("f").c_str(), O_WRONLY);
  EXPECT_EQ(::write(fd, "x", 1), 1);
  ::close(fd);
  char value[64];
  EXPECT_EQ(::getxattr(a("f").c_str(), "security.capability", value, sizeof value), -1);
  EXPECT_EQ(errno, ENODATA);
  EXPECT_EQ(volume_.requests(0, "write"), 1u);
}

TEST_F(PassthroughRights, RlimitFsize_HoldsForTheApplication) {
  const int fd = make(a("f"), "");
  EXPECT_EQ(as_user([&] {
              ::signal(SIGXFSZ, SIG_IGN);
              const struct rlimit limit { 4, 4 };
              if (::setrlimit(RLIMIT_FSIZE, &limit) != 0) return 1;
              if (::pwrite(fd, "123456", 6, 0) != 4) return 2;
              return ::pwrite(fd, "7", 1, 4) < 0 && errno == EFBIG ? 0 : 3;
            }),
            0);
  EXPECT_EQ(size_of(b("f")), 4);
  ::close(fd);
}

}  // namespace
}  // namespace voldfs::test
