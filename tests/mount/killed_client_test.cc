#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/mount.h"

// A client that is killed at the worst of moments.
namespace voldfs::test {
namespace {

constexpr int kKillWaitMs = 20'000, kTries = 100;
constexpr off_t kSize = 8 << 20, kStep = 64 << 10;

// Whether a thread of the process sleeps so that no signal wakes it, and stays so.
bool has_stuck_thread(pid_t process) {
  const auto is_stuck = [process] {
    for (const auto& task : std::filesystem::directory_iterator("/proc/" + std::to_string(process) + "/task")) {
      std::string id, name;
      char state = 0;
      std::ifstream(task.path() / "stat") >> id >> name >> state;
      if (state == 'D') return true;
    }
    return false;
  };
  constexpr int kBeginsMs = 300, kLastsMs = 200;  // pages of what is not waited for are locked for less
  return wait_until(kBeginsMs, is_stuck) && !wait_until(kLastsMs, [&] { return !is_stuck(); });
}

// Does it again and again, until it fails or is killed.
std::unique_ptr<Child> repeat(const std::string& path, const std::function<bool(int fd)>& run) {
  return std::make_unique<Child>([=] {
    const int fd = ::open(path.c_str(), O_RDWR | O_CLOEXEC);
    while (fd >= 0 && run(fd)) {
    }
    return 0;
  });
}

// Reads pages that the kernel does not have.
bool reads_to_end(int fd) {
  std::vector<char> buffer(kStep);
  if (::posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) != 0) return false;
  for (off_t at = 0; at < kSize; at += kStep)
    if (::pread(fd, buffer.data(), buffer.size(), at) <= 0) return false;
  return true;
}

// Who has taken a lock must not read old pages, and another client changes the file all the time: so they are dropped
// at each lock. Those that are being read when the bricks go stay locked, and the thread that drops them sleeps.
class StuckClientFault : public testing::Test {
 protected:
  void SetUp() override {
    std::ofstream(path_) << std::string(kSize, 'x');
    for (int i = 0; i < 2; i++) readers_.push_back(repeat(path_, reads_to_end));
    for (off_t byte = 0; byte < 4; byte++)
      lockers_.push_back(repeat(path_, [byte](int fd) {
        return ::lseek(fd, byte, SEEK_SET) == byte && ::lockf(fd, F_LOCK, 1) == 0 && ::lockf(fd, F_ULOCK, 1) == 0;
      }));
    writer_ = repeat(other_ + "/f", [](int fd) { return ::pwrite(fd, "y", 1, kSize / 2) == 1; });

    bool is_stuck = false;
    for (int i = 0; i < kTries && !is_stuck; i++) {
      const uint64_t locks = volume_.requests(0, "setlk");
      ASSERT_TRUE(wait_until(kKillWaitMs, [&] { return volume_.requests(0, "setlk") > locks + 20; })) << volume_.logs();
      for (size_t brick = 0; brick < 2; brick++) ::kill(volume_.brick(brick).pid(), SIGKILL);
      for (size_t brick = 0; brick < 2; brick++) volume_.take_down(brick);
      is_stuck = has_stuck_thread(volume_.client(0).pid());
      if (!is_stuck) start_bricks();
    }
    ASSERT_TRUE(is_stuck) << "the case has not come about";
  }
  void start_bricks() {
    for (size_t brick = 0; brick < 2; brick++) volume_.start_brick(brick);
  }

  MountedVolume volume_;
  const std::string mount_ = volume_.mount("transport=tcp"), other_ = volume_.mount("transport=tcp"),
                    path_ = mount_ + "/f";
  std::vector<std::unique_ptr<Child>> readers_, lockers_;
  std::unique_ptr<Child> writer_;
};

TEST_F(StuckClientFault, Killed_Goes_AndSoDoWhoWaitForIt) {
  ::kill(volume_.client(0).pid(), SIGKILL);
  const bool has_gone = wait_until(kKillWaitMs, [&] { return !volume_.client(0).is_running(); });
  if (!has_gone) ::umount2(mount_.c_str(), MNT_FORCE);  // or the test could not end
  EXPECT_TRUE(has_gone);
  for (const auto* users : {&readers_, &lockers_})
    for (const auto& user : *users) EXPECT_EQ(user->wait(kKillWaitMs), 0);
  EXPECT_EQ(::umount2(mount_.c_str(), 0), 0) << std::strerror(errno);
}

// The readers live, and so does what they wait for.
TEST_F(StuckClientFault, LockersKilled_Go) {
  for (const auto& locker : lockers_) locker->signal(SIGKILL);
  for (const auto& locker : lockers_) EXPECT_EQ(locker->wait(kKillWaitMs), 256);
  start_bricks();  // or the readers could not end
}

// Nobody unlocks for it: its session ends.
TEST(KilledClientFault, ThatHoldsLocks_WhoWaitsThroughAnotherMountGetsThem) {
  MountedVolume volume(MountedVolume::Options{2, {"--lease_ms=2000"}, {}});
  const std::string mount = volume.mount(), other = volume.mount();
  struct flock whole {};
  whole.l_type = F_WRLCK;
  const std::function<int(int fd, bool wait)> kinds[] = {
      [](int fd, bool wait) { return ::flock(fd, LOCK_EX | (wait ? 0 : LOCK_NB)); },
      [whole](int fd, bool wait) { return ::fcntl(fd, wait ? F_SETLKW : F_SETLK, &whole); },
      [whole](int fd, bool wait) { return ::fcntl(fd, wait ? F_OFD_SETLKW : F_OFD_SETLK, &whole); }};
  std::vector<unique_fd> held;
  std::vector<std::unique_ptr<Child>> waiters;
  for (const auto& lock : kinds) {
    const std::string name = "/f" + std::to_string(held.size());
    held.emplace_back(::open((mount + name).c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
    ASSERT_EQ(lock(held.back().get(), false), 0) << name;
    waiters.push_back(std::make_unique<Child>([&] {
      const int fd = ::open((other + name).c_str(), O_RDWR | O_CLOEXEC);
      return lock(fd, false) == 0 ? 1 : lock(fd, true) == 0 ? 0 : 2;
    }));
    EXPECT_EQ(waiters.back()->wait(300), -1) << name << " is not waited for";
  }
  volume.client(0).kill_hard();
  for (const auto& waiter : waiters) EXPECT_EQ(waiter->wait(kKillWaitMs), 0) << volume.logs();
}

}  // namespace
}  // namespace voldfs::test
