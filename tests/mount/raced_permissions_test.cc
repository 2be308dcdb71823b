#include <fcntl.h>
#include <grp.h>
#include <gtest/gtest.h>
#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <thread>

#include "tests/lib/mount.h"
#include "tests/mount/calls.h"
#include "tests/mount/shrunk.h"

// A name leads to another file when the request comes than when the kernel has checked the caller's permissions:
// another mount has been quicker.

namespace voldfs::test {
namespace {

constexpr uid_t kUser = 1234, kOtherUser = 1235;
constexpr int kRaceWaitMs = 120'000, kTimes = 500;

void become(uid_t user) {
  if (::setgroups(0, nullptr) != 0 || ::setgid(user) != 0 || ::setuid(user) != 0) ::_exit(errno);
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);  // which a change of the user has cleared
}

class RacedPermissions : public testing::Test {
 protected:
  // By way of the working directory: the test's own directory is root's alone.
  static Child in(const std::string& mount, uid_t user, const std::function<int()>& run) {
    return Child([&] {
      if (::chdir(mount.c_str()) != 0) return errno;
      ::umask(0);
      become(user);
      return run();
    });
  }

  // Root puts a file of its own in the place of the user's, again and again, and finds it there afterwards.
  void expect_roots_file_stays(const std::function<void()>& attack) {
    ASSERT_EQ(::chmod(a_.c_str(), 01777), 0);
    Child user = in(b_, kUser, [&] {
      while (::access("end", F_OK) != 0) attack();
      return 0;
    });
    int taken = 0;
    for (int i = 0; i < shrunk(kTimes); ++i) {
      make_file(a_ + "/new", "root's");
      ASSERT_EQ(::rename((a_ + "/new").c_str(), (a_ + "/f").c_str()), 0);
      make_file(a_ + "/new");  // time for the user's request to arrive
      taken += file_of(a_ + "/f") != "root's";
      ::unlink((a_ + "/f").c_str());
    }
    make_file(a_ + "/end");
    EXPECT_EQ(user.wait(kRaceWaitMs), 0);
    EXPECT_EQ(taken, 0);
  }

  MountedVolume volume_;
  const std::string a_ = volume_.mount(), b_ = volume_.mount();
};

TEST_F(RacedPermissions, Create_OfWhatRootHasJustMade_DoesNotOpenIt) {
  ASSERT_EQ(::chmod(a_.c_str(), 0777), 0);
  Child user = in(b_, kUser, [] {
    while (::access("end", F_OK) != 0) {
      const unique_fd fd(::open("f", O_RDWR | O_CREAT, 0600));
      struct stat opened;
      if (fd && ::fstat(fd.get(), &opened) == 0 && opened.st_uid != kUser) return 1;
      ::unlink("f");
    }
    return 0;
  });
  for (int i = 0; i < shrunk(10 * kTimes); ++i) ::mknod((a_ + "/f").c_str(), S_IFREG | 0600, 0);
  make_file(a_ + "/end");
  EXPECT_EQ(user.wait(kRaceWaitMs), 0);
}

TEST_F(RacedPermissions, Create_OfWhatAnotherHasJustMadeForAll_OpensIt) {
  ASSERT_EQ(::chmod(a_.c_str(), 0777), 0);
  const auto make_and_remove = [] {
    for (int i = 0; i < shrunk(kTimes); ++i)
      if (!unique_fd(::open("f", O_RDWR | O_CREAT, 0666)) || (::unlink("f") != 0 && errno != ENOENT)) return errno;
    return 0;
  };
  Child one = in(a_, kUser, make_and_remove), other = in(b_, kOtherUser, make_and_remove);
  EXPECT_EQ(one.wait(kRaceWaitMs), 0);
  EXPECT_EQ(other.wait(kRaceWaitMs), 0);
}

// The kernel ignores an answer that an invalidation has overtaken, and goes by the mode that it has.
TEST_F(RacedPermissions, Chmod_OfWhatTheOtherMountChangesAllTheTime_CountsAtOnce) {
  ASSERT_EQ(::mkdir((a_ + "/dir").c_str(), 0755), 0);
  make_file(a_ + "/file");
  for (const std::string name : {"/dir", "/file"}) {
    const std::string here = a_ + name;
    const unique_fd there(::open((b_ + name).c_str(), O_PATH | O_CLOEXEC));
    const std::jthread toucher([&here](std::stop_token stop) {
      while (!stop.stop_requested()) EXPECT_EQ(::utimensat(AT_FDCWD, here.c_str(), nullptr, 0), 0);
    });
    int wrong = 0;
    for (int i = 0; i < shrunk(2 * kTimes); ++i) {
      const bool is_allowed = i % 2 == 0;
      ASSERT_EQ(::chmod(here.c_str(), is_allowed ? 0755 : 0700), 0);
      ::setfsuid(kUser), ::setfsgid(kUser);  // of this thread
      wrong += (::faccessat(there.get(), "", R_OK, AT_EMPTY_PATH | AT_EACCESS) == 0) != is_allowed;
      ::setfsuid(0), ::setfsgid(0);
    }
    EXPECT_EQ(wrong, 0) << name;
  }
}

TEST_F(RacedPermissions, Sticky_Unlink_LeavesRootsFile) {
  expect_roots_file_stays([] { ::mknod("f", S_IFREG | 0600, 0), ::unlink("f"); });
}

TEST_F(RacedPermissions, Sticky_RenameAway_LeavesRootsFile) {
  expect_roots_file_stays([] { ::mknod("f", S_IFREG | 0600, 0), ::rename("f", "mine"); });
}

TEST_F(RacedPermissions, Sticky_RenameOver_LeavesRootsFile) {
  expect_roots_file_stays([] { ::mknod("mine", S_IFREG | 0600, 0), ::rename("mine", "f"); });
}

TEST_F(RacedPermissions, Sticky_UserWithTheCapability_RemovesRootsFile) {
  ASSERT_EQ(::chmod(a_.c_str(), 01777), 0);
  make_file(a_ + "/f");
  Child user = in(b_, 0, [] {
    ::prctl(PR_SET_KEEPCAPS, 1);
    become(kUser);
    __user_cap_header_struct self{_LINUX_CAPABILITY_VERSION_3, 0};
    __user_cap_data_struct keeps[_LINUX_CAPABILITY_U32S_3] = {{CAP_TO_MASK(CAP_FOWNER), CAP_TO_MASK(CAP_FOWNER), 0}};
    return ::syscall(SYS_capset, &self, keeps) == 0 && ::unlink("f") == 0 ? 0 : errno;
  });
  EXPECT_EQ(user.wait(kRaceWaitMs), 0);
}

}  // namespace
}  // namespace voldfs::test
