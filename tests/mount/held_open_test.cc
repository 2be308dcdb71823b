#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <atomic>
#include <future>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/mount/two_mounts.h"

// What one mount has open, and so keeps an inode of, while another mount changes it.
namespace voldfs::test {
namespace {

// The kernel takes a new size and time in first, and drops the pages then: who reads meanwhile finds both.
class SeveralReaders : public testing::Test {
 protected:
  static constexpr off_t kSize = 8 << 20;  // so that dropping its pages takes a while
  static constexpr uint32_t kRounds = 30;
  static constexpr int kReaders = 4;

  // Each round writes its number, `step` bytes behind the last one. `writer`: that mount's options.
  void expect_new_numbers(off_t step, const char* writer = kTcp, bool each_opens = false) {
    ASSERT_EQ(write_file(path_, kSize), 0);
    const unique_fd to(::open((volume_.mount(writer) / "file").c_str(), O_WRONLY));
    const auto open = [this] { return unique_fd(::open(path_.c_str(), O_RDONLY)); };
    const unique_fd shared = each_opens ? unique_fd() : open();
    std::vector<char> all(2 * kSize);
    for (uint32_t round = 1; round <= kRounds && !HasFailure(); ++round) {
      const off_t at = kSize - off_t{sizeof round} + round * step;
      for (int i = 0; i < 2; ++i) ASSERT_GE(::pread(open().get(), all.data(), all.size(), 0), kSize);
      ASSERT_EQ(::pwrite(to.get(), &round, sizeof round, at), ssize_t{sizeof round});
      std::vector<std::jthread> readers;
      for (int i = 0; i < kReaders; ++i)
        readers.emplace_back([&] {
          uint32_t number = 0;
          EXPECT_EQ(::pread(each_opens ? open().get() : shared.get(), &number, sizeof number, at),
                    ssize_t{sizeof number});
          EXPECT_EQ(number, round);
        });
    }
  }

  MountedVolume volume_;
  const std::string path_ = volume_.mount(kTcp) / "file";
};

TEST_F(SeveralReaders, OverwrittenByAnotherMount_AllReadTheNew) { expect_new_numbers(0); }
TEST_F(SeveralReaders, AppendedToByAnotherMount_AllReadTheNew) { expect_new_numbers(sizeof(uint32_t)); }

TEST_F(SeveralReaders, WrittenOnTheBricksHost_AllReadTheNew) { expect_new_numbers(sizeof(uint32_t), ""); }
TEST_F(SeveralReaders, EachOpensIt_AllReadTheNew) { expect_new_numbers(0, kTcp, true); }

// While the writer goes on. He appends numbers, each its own place.
TEST_F(SeveralReaders, FollowAnotherMountsAppends_MissNothing) {
  ASSERT_EQ(write_file(path_, 0), 0);
  const unique_fd from(::open(path_.c_str(), O_RDONLY));
  const unique_fd to(::open((volume_.mount(kTcp) / "file").c_str(), O_WRONLY | O_APPEND));
  std::atomic<uint32_t> written = 0;
  std::vector<std::jthread> readers;
  for (int i = 0; i < kReaders; ++i)
    readers.emplace_back([&](std::stop_token stop) {
      while (!stop.stop_requested()) {
        uint32_t number = 0;
        const uint32_t last = written;
        if (last == 0) continue;
        ASSERT_EQ(::pread(from.get(), &number, sizeof number, (last - 1) * sizeof number), ssize_t{sizeof number});
        ASSERT_EQ(number, last);
      }
    });
  for (uint32_t number = 1; number <= 2'000 && !HasFailure(); written = number++)
    ASSERT_EQ(::write(to.get(), &number, sizeof number), ssize_t{sizeof number});
}

// The kernel keeps an ACL without an end, also of a file whose attributes it may not keep.
// `other`: the same as `fd`, through the other mount.
void expect_acl_follows(const unique_fd& fd, const std::string& other, const char* name) {
  SCOPED_TRACE(other + " " + name);
  // Version 2; user::rw-, user:USER:r--, group::r--, mask::r--, other::---.
  uint32_t acl[] = {2, 0x60001, UINT32_MAX, 0x40002, 0, 0x40004, UINT32_MAX, 0x40010, UINT32_MAX, 0x20, UINT32_MAX};
  constexpr size_t kUser = 4;
  for (uint32_t user = 1; user <= 4; ++user) {
    acl[kUser] = user;
    ASSERT_EQ(::setxattr(other.c_str(), name, acl, sizeof acl, 0), 0);
    ASSERT_EQ(::fgetxattr(fd.get(), name, acl, sizeof acl), ssize_t{sizeof acl});
    EXPECT_EQ(acl[kUser], user);
    if (user % 2 != 0) continue;
    ASSERT_EQ(::removexattr(other.c_str(), name), 0);
    EXPECT_EQ(fails(static_cast<int>(::fgetxattr(fd.get(), name, acl, sizeof acl))), ENODATA);
  }
}

TEST_P(TwoMounts, Acl_ChangedThroughTheOther_IsSeenByWhoHasTheFileOpen) {
  const unique_fd fd(::open((a_ + "/f").c_str(), O_CREAT | O_RDWR, 0640));
  ASSERT_EQ(::write(fd.get(), "x", 1), 1);
  expect_acl_follows(fd, b_ + "/f", "system.posix_acl_access");
}

TEST_P(TwoMounts, Acl_ChangedThroughTheOther_IsSeenByWhoHasTheDirectoryOpen) {
  ASSERT_EQ(::mkdir((a_ + "/d").c_str(), 0750), 0);
  const unique_fd fd(::open((a_ + "/d").c_str(), O_RDONLY));
  for (const char* name : {"system.posix_acl_access", "system.posix_acl_default"})
    expect_acl_follows(fd, b_ + "/d", name);
}

// The kernel takes the directory that it has looked up for the one that has gone, and lets nobody into it any more.
TEST(SwappedDirectoryFault, RmdirOnItsWay_TheOneThatWasLookedUpLivesOn) {
  MountedVolume volume({.brick_flags = {"--lease_ms=3000"}});
  const std::string a = volume.mount(), b = volume.mount();
  for (const char* name : {"/full", "/empty"}) ASSERT_EQ(::mkdir((b + name).c_str(), 0755), 0);
  ASSERT_EQ(write_file(b + "/full/file", 1), 0);
  const unique_fd full(::open((a + "/full").c_str(), O_PATH));
  ASSERT_EQ(::kill(volume.client(0).pid(), SIGSTOP), 0);
  auto removed = std::async(std::launch::async, [&] { return fails(::rmdir((a + "/full").c_str())); });
  // Takes a lease.
  EXPECT_EQ(::renameat2(AT_FDCWD, (b + "/full").c_str(), AT_FDCWD, (b + "/empty").c_str(), RENAME_EXCHANGE), 0);
  ASSERT_EQ(::kill(volume.client(0).pid(), SIGCONT), 0);
  EXPECT_EQ(removed.get(), 0);
  EXPECT_EQ(fails(::mkdirat(full.get(), "below", 0755)), 0);
  EXPECT_EQ(fails(::access((a + "/empty/file").c_str(), F_OK)), 0);
}

}  // namespace
}  // namespace voldfs::test
