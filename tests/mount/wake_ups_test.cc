#include <gtest/gtest.h>
#include <sched.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <string>
#include <thread>

#include "brick/base/clock.h"
#include "fuse/protocol/limits.h"
#include "tests/lib/cpus.h"
#include "tests/lib/machine.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// What a mount over io_uring does so that fewer threads and CPUs are woken.
namespace voldfs::test {
namespace {

constexpr int kWakeUpWaitMs = 60'000;

bool is_polling(const std::filesystem::path& task) {
  const long call = std::atol(read_text(task / "syscall").c_str());
#ifdef SYS_poll
  if (call == SYS_poll) return true;
#endif
  return call == SYS_ppoll;
}

class WakeUps : public testing::Test {
 protected:
  void SetUp() override {
    if (!mounts_are_over_io_uring()) GTEST_SKIP() << "not over io_uring";
    ASSERT_TRUE(volume_.mount_status(0)["over_io_uring"].get<bool>());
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
  if (std::thread::hardware_concurrency() < 2 || !threads_can_wait_idle())
    GTEST_SKIP() << "one CPU, or without CAP_SYS_NICE";
  EXPECT_TRUE(volume_.mount_status(0)["idle_wait"].get<bool>());
  static_cast<void>(volume_.mount("idle-wait=off"));
  EXPECT_FALSE(volume_.mount_status(1)["idle_wait"].get<bool>());
  EXPECT_EQ(threads_waiting_idle(1), 0);
  // A new mount does so until it has seen that the machine is busy, as it may be with other tests.
  size_t next = 2;
  EXPECT_TRUE(wait_until(kWakeUpWaitMs, [&] {
    static_cast<void>(volume_.mount());
    const bool waits_idle = threads_waiting_idle(next) > 0;
    volume_.unmount(next++);
    return waits_idle;
  }));
}

// A worker that waits for a local brick's answer does so in poll(2). It has a connection for each CPU.
TEST_F(WakeUps, WorkerWithARequest_HasItsOwnPolicy) {
  const int cpu = ::sched_getcpu();
  const std::string tasks = "/proc/" + std::to_string(volume_.client(0).pid()) + "/task";
  for (int i = 0; i < 20; ++i) {  // in some of the rounds it was waiting idle before
    const auto ask = [&] {
      struct statvfs sizes;
      EXPECT_TRUE(keep_to_cpu(cpu));
      EXPECT_EQ(::statvfs(mount_.c_str(), &sizes), 0);
    };
    std::thread(ask).join();
    ASSERT_EQ(::kill(volume_.brick(0).pid(), SIGSTOP), 0);
    ASSERT_EQ(::waitpid(volume_.brick(0).pid(), nullptr, WUNTRACED), volume_.brick(0).pid());
    const std::jthread asking(ask);
    pid_t worker = 0;
    EXPECT_TRUE(wait_until(kWakeUpWaitMs, [&] {
      for (const auto& task : std::filesystem::directory_iterator(tasks))
        if (read_text(task.path() / "comm") == "voldfs-worker\n" && is_polling(task.path()))
          worker = std::stoi(task.path().filename());
      return worker != 0;
    }));
    EXPECT_EQ(::sched_getscheduler(worker), SCHED_OTHER);
    ASSERT_EQ(::kill(volume_.brick(0).pid(), SIGCONT), 0);
  }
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
  EXPECT_TRUE(wait_until(kWakeUpWaitMs, [&] { return nodes() == nodes_before; }));
  const auto requests = static_cast<int64_t>(forgets() - forgets_before);
  EXPECT_LE(requests, (monotonic_us() - begin_us) / fuse::kForgetPauseUs + 2);  // however slow the machine is
}

}  // namespace
}  // namespace voldfs::test
