#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <string>
#include <thread>
#include <tuple>

#include "brick/base/unique_fd.h"
#include "tests/mount/passthrough.h"

// Attributes of a file that a mount passes through for writing (fuse/open/pinned_attr.h).
namespace voldfs::test {
namespace {

constexpr int kPinWaitMs = 20'000;

TEST_F(Passthrough, Fstat_BehindEachWrite_AsksNoBrick) {
  ::close(make(b("old"), ""));
  for (const char* name : {"new", "old"}) {
    const unique_fd fd(make(a(name), ""));
    const uint64_t getattrs = asked("getattr");
    struct stat found {};
    for (off_t size = 1; size <= 20; ++size) {
      ASSERT_EQ(::write(fd.get(), "x", 1), 1);
      ASSERT_EQ(::fstat(fd.get(), &found), 0);
      EXPECT_EQ(found.st_size, size);
      EXPECT_EQ(::lseek(fd.get(), 0, SEEK_END), size);
    }
    EXPECT_EQ(asked("getattr"), getattrs) << name;
    struct stat there {};
    ASSERT_EQ(::stat(b(name).c_str(), &there), 0);
    EXPECT_EQ(found.st_ino, there.st_ino);
    EXPECT_EQ(found.st_mtim.tv_nsec, there.st_mtim.tv_nsec);
  }
}

TEST_F(Passthrough, Fstat_AfterTheFirstWriterHasGone_IsOfTheSameFile) {
  unique_fd first(make(a("f"), "text"));
  const unique_fd second(make(a("f"), ""));
  first.reset();
  ASSERT_TRUE(wait_until(kPinWaitMs, [&] { return descriptors("held") == 1; }));
  const unique_fd other(make(a("other"), "has the number of its descriptor"));
  EXPECT_EQ(::lseek(second.get(), 0, SEEK_END), 4);
}

// tar(1)
TEST_F(Passthrough, TimesOfAFileBeingWritten_AskNoBrick_AndAllSeeThem) {
  ::close(make(b("old"), ""));
  for (const char* name : {"new", "old"}) {
    struct stat found {};
    ASSERT_EQ(::stat(a("old").c_str(), &found), 0);
    unique_fd fd(make(a(name), "text", O_WRONLY));
    ASSERT_EQ(::stat(b(name).c_str(), &found), 0);
    const uint64_t setattrs = asked("setattr");
    const timespec times[2] = {{0, UTIME_OMIT}, {1'000'000, 7}};
    ASSERT_EQ(::futimens(fd.get(), times), 0);
    ASSERT_EQ(::fchown(fd.get(), found.st_uid, found.st_gid), 0);
    EXPECT_EQ(asked("setattr"), setattrs) << name;
    const auto expect_times = [&, accessed = found.st_atim](const std::string& path) {
      ASSERT_EQ(::stat(path.c_str(), &found), 0);
      EXPECT_EQ(std::tie(found.st_mtim.tv_sec, found.st_mtim.tv_nsec), std::tuple(1'000'000, 7)) << path;
      EXPECT_EQ(found.st_atim.tv_nsec, accessed.tv_nsec) << path;
    };
    expect_times(b(name));
    fd.reset();
    ASSERT_TRUE(wait_until(kPinWaitMs, [&] { return nothing_is_pinned(); }));
    expect_times(a(name));
    expect_times(b(name));
  }
}

// Other mounts keep these of a pinned file too, and have to be told.
TEST_F(Passthrough, RightsOfAFileBeingWritten_AreChangedByTheBrick) {
  const unique_fd fd(make(a("f"), "text"));
  const uint64_t setattrs = asked("setattr");
  ASSERT_EQ(::fchown(fd.get(), 1000, static_cast<gid_t>(-1)), 0);
  ASSERT_EQ(::fchown(fd.get(), 1000, 1000), 0);
  ASSERT_EQ(::fchmod(fd.get(), 04755), 0);
  ASSERT_EQ(::fchown(fd.get(), 1000, 1000), 0);
  EXPECT_EQ(asked("setattr"), setattrs + 4);
  struct stat found {};
  ASSERT_EQ(::stat(b("f").c_str(), &found), 0);
  EXPECT_EQ(std::tuple(found.st_uid, found.st_gid, found.st_mode & 07777), std::tuple(1000u, 1000u, 0755u));
}

// The descriptor is another open's, which may end at any moment.
TEST_F(Passthrough, TimesByPath_WhileWritersComeAndGo_AreSeenAtOnce) {
  ::close(make(a("f"), "text"));
  const std::jthread writers([&](std::stop_token stop) {
    while (!stop.stop_requested()) ::close(make(a("f"), "", O_WRONLY));
  });
  for (time_t second = 1; second <= 2000; ++second) {
    const timespec times[2] = {{second, 0}, {second, 0}};
    ASSERT_EQ(::utimensat(AT_FDCWD, a("f").c_str(), times, 0), 0);
    struct stat found {};
    ASSERT_EQ(::stat((second % 2 ? a("f") : b("f")).c_str(), &found), 0);
    ASSERT_EQ(found.st_mtime, second);
  }
}

// On the brick it has a link still, in .voldfs/open.
TEST(PassthroughNames, Fstat_HoweverTheLastNameWent_ShowsNoLinks) {
  MountedVolume volume(2);
  const std::string own = volume.mount(), other = volume.mount("transport=tcp");
  for (int i = 0; i < 64; ++i) {  // some of the renames cross bricks
    const std::string name = "/f" + std::to_string(i), remover = i & 1 ? own : other;
    ::close(make(remover + "/next", ""));
    const unique_fd fd(make(own + name, "text"));
    struct stat found {};
    ASSERT_EQ(::fstat(fd.get(), &found), 0);
    EXPECT_EQ(found.st_nlink, 1u);
    const std::string path = remover + name;
    ASSERT_EQ(i & 2 ? ::unlink(path.c_str()) : ::rename((remover + "/next").c_str(), path.c_str()), 0);
    ASSERT_EQ(::fstat(fd.get(), &found), 0);
    EXPECT_EQ(found.st_nlink, 0u) << i;
  }
}

}  // namespace
}  // namespace voldfs::test
