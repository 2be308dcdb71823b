#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <string>

#include "brick/base/unique_fd.h"
#include "tests/lib/eventually.h"
#include "tests/mount/two_mounts.h"

// Write-behind as applications meet it.
namespace voldfs::test {
namespace {

class GatheredWrites : public testing::Test {
 protected:
  static constexpr size_t kLines = 200;

  // Through a new mount, each line of two bytes. Returns the round trips that it has cost.
  uint64_t write_lines(const std::string& options, int flags) {
    const std::filesystem::path mounted = volume_.mount(kTcp + options);
    fd_.reset(::open((mounted / "log").c_str(), O_RDWR | O_CREAT | O_CLOEXEC | flags, 0644));
    const uint64_t before = trips();
    for (size_t i = 0; i < kLines; ++i) EXPECT_EQ(::write(fd_.get(), "x\n", 2), 2);
    return trips() - before;
  }
  uint64_t trips() { return volume_.mount_status(0)["bricks"][0]["round_trips"].get<uint64_t>(); }
  uintmax_t lines_on_brick() const { return std::filesystem::file_size(volume_.brick_path(0) / "log") / 2; }

  MountedVolume volume_{1};
  unique_fd fd_;
};

TEST_F(GatheredWrites, Appends_ShareRoundTrips_AndAnotherMountSeesThemAll) {
  EXPECT_LT(write_lines("", O_APPEND), kLines / 2);
  const std::filesystem::path other = volume_.mount(kTcp);
  ASSERT_EQ(::write(fd_.get(), "x\n", 2), 2);
  EXPECT_EQ(std::filesystem::file_size(other / "log") / 2, kLines + 1);
}

TEST_F(GatheredWrites, UnlockFsyncAndClose_WaitForTheBrick) {
  EXPECT_LT(write_lines(",write-behind-mib=2", 0), kLines / 2);
  ASSERT_EQ(::flock(fd_.get(), LOCK_EX), 0);
  size_t lines = kLines;
  for (const auto call : {+[](int fd) { return ::flock(fd, LOCK_UN); }, +[](int fd) { return ::fsync(fd); },
                          +[](int fd) { return ::close(::dup(fd)); }}) {
    ASSERT_EQ(::write(fd_.get(), "x\n", 2), 2);
    ASSERT_EQ(call(fd_.get()), 0);
    EXPECT_EQ(lines_on_brick(), ++lines);
  }
}

TEST_F(GatheredWrites, WriteAndFsync_TakeOneRoundTrip) {
  write_lines("", 0);
  EXPECT_TRUE(eventually([&] {  // on a slow machine a batch may leave before the fsync
    const uint64_t before = trips();
    EXPECT_EQ(::write(fd_.get(), "x\n", 2), 2);
    EXPECT_EQ(::fsync(fd_.get()), 0);
    return trips() == before + 1;
  }));
}

TEST_F(GatheredWrites, BricksCounters_ShowThemAsWrites_AndASmallFileAsRead) {
  write_lines("", 0);
  fd_.reset();
  const unique_fd theirs(::open((volume_.mount(kTcp) / "log").c_str(), O_RDONLY | O_CLOEXEC));
  const auto operations = volume_.brick_status(0).at("operations");
  EXPECT_EQ(operations.at("write").at("bytes_in"), 2 * kLines);
  EXPECT_EQ(operations.at("read").at("bytes_out"), 2 * kLines);
}

TEST_F(GatheredWrites, MountOptionOff_EachWriteIsOnTheBrick) {
  EXPECT_GE(write_lines(",write-behind=off", 0), kLines);
  EXPECT_EQ(lines_on_brick(), kLines);
}

TEST_F(GatheredWrites, DaemonIsTerminated_ItSendsThemFirst) {
  write_lines("", 0);
  ASSERT_EQ(::write(fd_.get(), "x\n", 2), 2);
  EXPECT_EQ(volume_.client(0).terminate(60'000), 0);
  EXPECT_EQ(lines_on_brick(), kLines + 1);
}

}  // namespace
}  // namespace voldfs::test
