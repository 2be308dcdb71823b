#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <functional>
#include <future>
#include <string>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/programs.h"
#include "tests/mount/two_mounts.h"

// A call that begins when another mount's change has returned, and waits for a mount that was stopped before it. When
// that goes on it takes back all that it was granted, and the kernel ignores an answer that an invalidation overtakes.
namespace voldfs::test {
namespace {

class WaitingCallFault : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(write_file(other_, 0), 0);
    theirs_.reset(::open(other_.c_str(), O_RDWR));
    ASSERT_EQ(::pwrite(theirs_.get(), "old data", 8, 0), 8);
  }

  // Until the kernel keeps the attributes.
  void look_at(const unique_fd& fd) {
    const auto asked = [this] { return volume_.requests(0, "getattr") + volume_.requests(0, "statx"); };
    ASSERT_TRUE(wait_until(20'000, [&] {
      const uint64_t before = asked();
      struct stat is;
      return ::fstat(fd.get(), &is) == 0 && asked() == before;
    }));
  }

  // A worker that is stopped right after its reply takes that for late, and invalidates what it has told.
  bool is_mount_idle() {
    const std::string threads = "/proc/" + std::to_string(volume_.client(0).pid()) + "/task";
    for (const auto& thread : std::filesystem::directory_iterator(threads))
      if (read_text(thread.path() / "stat").find(") R ") != std::string::npos) return false;
    return true;
  }

  template <class Call>
  auto call_behind(const std::function<void()>& change, const Call& call) {
    EXPECT_TRUE(wait_until(20'000, [this] { return is_mount_idle(); }));
    EXPECT_EQ(::kill(volume_.client(0).pid(), SIGSTOP), 0);
    siginfo_t stopped{};
    EXPECT_EQ(::waitid(P_PID, static_cast<id_t>(volume_.client(0).pid()), &stopped, WSTOPPED), 0);
    change();  // takes a lease
    auto result = std::async(std::launch::async, call);
    EXPECT_EQ(result.wait_for(std::chrono::milliseconds(200)), std::future_status::timeout);
    EXPECT_EQ(::kill(volume_.client(0).pid(), SIGCONT), 0);
    return result.get();
  }

  static std::string content(const unique_fd& fd) {
    char text[64];
    const ssize_t size = ::pread(fd.get(), text, sizeof text, 0);
    return size < 0 ? "errno " + std::to_string(errno) : std::string(text, static_cast<size_t>(size));
  }
  void expect_shorter_content_is_read(const unique_fd& fd) {
    ASSERT_EQ(content(fd), "old data");
    look_at(fd);
    const auto rewrite = [this] {
      EXPECT_EQ(::ftruncate(theirs_.get(), 0), 0);
      EXPECT_EQ(::pwrite(theirs_.get(), "new", 3, 0), 3);
    };
    EXPECT_EQ(call_behind(rewrite, [&] { return content(fd); }), "new");
  }

  MountedVolume volume_{MountedVolume::Options{.bricks = 1, .brick_flags = {"--lease_ms=1000"}}};
  const std::string stopped_ = volume_.mount(kTcp) / "f", other_ = volume_.mount(kTcp) / "f";
  unique_fd theirs_;
};

TEST_F(WaitingCallFault, Read_FileIsShorter_GetsTheNewContent) {
  expect_shorter_content_is_read(unique_fd(::open(stopped_.c_str(), O_RDONLY)));
}

TEST_F(WaitingCallFault, Read_KernelKeepsTheAcl_GetsTheNewContent) {
  const unique_fd fd(::open(stopped_.c_str(), O_RDONLY));
  ASSERT_EQ(fails(static_cast<int>(::fgetxattr(fd.get(), "system.posix_acl_access", nullptr, 0))), ENODATA);
  expect_shorter_content_is_read(fd);
}

TEST_F(WaitingCallFault, SeekToTheEnd_FileIsLonger_GetsTheNewEnd) {
  const unique_fd fd(::open(stopped_.c_str(), O_WRONLY));
  look_at(fd);
  const auto append = [this] { EXPECT_EQ(::pwrite(theirs_.get(), "more", 4, 8), 4); };
  EXPECT_EQ(call_behind(append, [&] { return ::lseek(fd.get(), 0, SEEK_END); }), 12);
}

// Root may execute what anybody may.
TEST_F(WaitingCallFault, Access_PermissionsAreOthers_GoesByTheNewOnes) {
  ASSERT_EQ(::fchmod(theirs_.get(), 0755), 0);
  const unique_fd fd(::open(stopped_.c_str(), O_PATH));
  look_at(fd);
  const auto forbid = [this] { EXPECT_EQ(::fchmod(theirs_.get(), 0644), 0); };
  EXPECT_EQ(call_behind(forbid, [&] { return fails(::faccessat(fd.get(), "", X_OK, AT_EMPTY_PATH)); }), EACCES);
}

}  // namespace
}  // namespace voldfs::test
