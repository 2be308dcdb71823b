#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/aio_abi.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <string>

#include "brick/base/unique_fd.h"
#include "tests/lib/mount.h"

// After an O_DIRECT write that was to extend the file has failed, the kernel truncates the file to the size it knew.
namespace voldfs::test {
namespace {

class FailedDirectWrite : public testing::Test {
 protected:
  static constexpr off_t kTooFar = off_t{1} << 50;  // for the brick's ext4

  static unique_fd open_in(const std::string& mount, int flags) {
    return unique_fd(::open((mount + "/f").c_str(), O_CREAT | O_RDWR | O_CLOEXEC | flags, 0644));
  }
  // Returns the negative errno.
  int64_t write_asynchronously(int fd) {
    aio_context_t context = 0;
    EXPECT_EQ(::syscall(SYS_io_setup, 1, &context), 0);
    iocb request{};
    request.aio_lio_opcode = IOCB_CMD_PWRITE;
    request.aio_fildes = static_cast<uint32_t>(fd);
    request.aio_buf = reinterpret_cast<uintptr_t>(block_.data());
    request.aio_nbytes = block_.size();
    request.aio_offset = kTooFar;
    iocb* requests = &request;
    io_event done{};
    EXPECT_EQ(::syscall(SYS_io_submit, context, 1, &requests), 1);
    EXPECT_EQ(::syscall(SYS_io_getevents, context, 1, 1, &done, nullptr), 1);
    EXPECT_EQ(::syscall(SYS_io_destroy, context), 0);
    return done.res;
  }
  uintmax_t size_on_brick() const { return std::filesystem::file_size(volume_.brick_path(0) / "f"); }

  alignas(4096) std::array<char, 4096> block_{};
  MountedVolume volume_{{.bricks = 1, .disk_mib = {32}}};
  const std::string a_ = volume_.mount("transport=tcp"), b_ = volume_.mount("transport=tcp");
};

TEST_F(FailedDirectWrite, Asynchronous_LeavesAnotherMountsData) {
  const unique_fd direct = open_in(a_, O_DIRECT);
  ASSERT_EQ(::write(open_in(b_, O_APPEND).get(), "other", 5), 5);
  EXPECT_LE(write_asynchronously(direct.get()), 0);
  EXPECT_EQ(size_on_brick(), 5U);
}

TEST_F(FailedDirectWrite, WithTheFlagSetLater_LeavesAnotherMountsData) {
  const unique_fd direct = open_in(a_, 0);
  ASSERT_EQ(::fcntl(direct.get(), F_SETFL, O_DIRECT), 0);
  ASSERT_EQ(::write(open_in(b_, O_APPEND).get(), "other", 5), 5);
  EXPECT_EQ(::pwrite(direct.get(), block_.data(), block_.size(), kTooFar), -1);
  EXPECT_EQ(size_on_brick(), 5U);
}

TEST_F(FailedDirectWrite, TheWritersOwnTruncation_IsMade) {
  const unique_fd direct = open_in(a_, O_DIRECT);
  for (const off_t size : {4096, 0}) {
    ASSERT_EQ(::pwrite(direct.get(), block_.data(), block_.size(), 0), 4096);
    ASSERT_EQ(::pwrite(direct.get(), block_.data(), block_.size(), kTooFar), -1);
    EXPECT_EQ(::ftruncate(direct.get(), size), 0);
    EXPECT_EQ(size_on_brick(), static_cast<uintmax_t>(size));
  }
}

}  // namespace
}  // namespace voldfs::test
