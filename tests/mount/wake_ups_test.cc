#include <gtest/gtest.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <filesystem>
#include <string>

#include "brick/base/clock.h"
#include "fuse/limits.h"
#include "tests/lib/mount.h"

// What a mount over io_uring does so that fewer threads and CPUs are woken.
namespace voldfs::test {
namespace {

constexpr int kDeadlineMs = 60'000;

class WakeUps : public testing::Test {
 protected:
  void SetUp() override {
    if (!volume_.mount_status(0)["over_io_uring"].get<bool>()) GTEST_SKIP() << "not over io_uring";
  }
  int threads_waiting_idle(size_t mount) {
    int count = 0;
    const std::string tasks = "/proc/" + std::to_string(volume_.client(mount).pid()) + "/task";
    for (const auto& task : std::filesystem::directory_iterator(tasks))
      count += ::sched_getscheduler(std::stoi(task.path().filename())) == SCHED_IDLE;
    return count;
  }
  uint64_t nodes() const { return volume_.mount_status(0)["nodes"].get<uint64_t>(); }

  MountedVolume volume_{1};
  const std::string mount_ = volume_.mount();
};

TEST_F(WakeUps, WorkersWaitIdle_UnlessThatIsSwitchedOff) {
  if (!volume_.mount_status(0)["idle_wait"].get<bool>()) GTEST_SKIP() << "one CPU, or without CAP_SYS_NICE";
  const std::string other = volume_.mount("idle-wait=off");
  EXPECT_FALSE(volume_.mount_status(1)["idle_wait"].get<bool>());
  // Each asks until a pause is over that the machine's load may have brought about.
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    struct statvfs sizes;
    EXPECT_EQ(::statvfs(mount_.c_str(), &sizes), 0);
    EXPECT_EQ(::statvfs(other.c_str(), &sizes), 0);
    EXPECT_EQ(threads_waiting_idle(1), 0);
    return threads_waiting_idle(0) > 0;
  }));
}

TEST_F(WakeUps, ManyUnlinks_AreForgottenTogether_AndAllOfThem) {
  constexpr int kFiles = 1000;
  const auto path = [&](int i) { return mount_ + "/" + std::to_string(i); };
  const auto forgets = [&] { return volume_.requests(0, "forget") + volume_.requests(0, "batch_forget"); };
  const uint64_t nodes_before = nodes();
  for (int i = 0; i < kFiles; ++i) ASSERT_EQ(::mknod(path(i).c_str(), S_IFREG | 0644, 0), 0);
  const int64_t begin_us = monotonic_us();
  const uint64_t forgets_before = forgets();
  for (int i = 0; i < kFiles; ++i) ASSERT_EQ(::unlink(path(i).c_str()), 0);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return nodes() == nodes_before; }));
  const auto requests = static_cast<int64_t>(forgets() - forgets_before);
  EXPECT_LE(requests, (monotonic_us() - begin_us) / fuse::kForgetPauseUs + 2);  // however slow the machine is
}

}  // namespace
}  // namespace voldfs::test
