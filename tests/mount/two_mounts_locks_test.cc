#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/time.h>
#include <unistd.h>

#include <atomic>
#include <cstring>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/mount/shrunk.h"
#include "tests/mount/two_mounts.h"

// Locks through two mounts of one volume: as between two processes on one machine.
namespace voldfs::test {
namespace {

constexpr int kLockWaitMs = 20'000;

// The signal does nothing else.
void let_end_waits(int signal) {
  struct sigaction action {};
  action.sa_handler = [](int) {};
  ::sigaction(signal, &action, nullptr);
}

// An open file description of its own.
unique_fd open(const std::string& mount) {
  return unique_fd(::open((mount + "/f").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
}

class TwoMountsLocks : public TwoMounts {};
INSTANTIATE_TEST_SUITE_P(All, TwoMountsLocks, testing::ValuesIn(kPairs),
                         [](const auto& info) { return std::string(info.param.name); });

TEST_P(TwoMountsLocks, RecordLock_HeldThroughOne_RefusedThroughTheOther) {
  const int a = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR, 0600), b = ::open((b_ + "/f").c_str(), O_RDWR);
  ASSERT_GE(b, 0) << volume_.logs();
  auto lock = whole(F_WRLCK);
  ASSERT_EQ(::fcntl(a, F_SETLK, &lock), 0) << std::strerror(errno);
  Child other([&] {
    auto probe = whole(F_WRLCK);
    if (::fcntl(b, F_SETLK, &probe) == 0 || errno != EAGAIN) return 1;
    probe = whole(F_RDLCK);
    if (::fcntl(b, F_GETLK, &probe) != 0) return 2;
    return probe.l_type == F_WRLCK && probe.l_pid == ::getppid() ? 0 : 3;
  });
  EXPECT_EQ(other.wait(kLockWaitMs), 0);
  ::close(a);  // and with it the lock
  Child after([&] {
    auto probe = whole(F_WRLCK);
    return ::fcntl(b, F_SETLK, &probe);
  });
  EXPECT_EQ(after.wait(kLockWaitMs), 0) << volume_.logs();
}

// The lock belongs to what open(2) has made, of which dup(2) and fork(2) make no second one.
TEST_P(TwoMountsLocks, OpenFileDescriptionLock_OutlivesOtherCloses_EndsWithItsLast) {
  const auto lock = [](const unique_fd& fd) {
    auto wanted = whole(F_WRLCK);
    return fails(::fcntl(fd.get(), F_OFD_SETLK, &wanted));
  };
  unique_fd holder = open(a_);
  const unique_fd here = open(a_), there = open(b_);
  ASSERT_EQ(lock(holder), 0) << volume_.logs();
  EXPECT_EQ(lock(here), EAGAIN);
  EXPECT_EQ(lock(there), EAGAIN);
  open(a_).reset();  // which would take a lock of the process away
  EXPECT_EQ(lock(there), EAGAIN);
  {
    unique_fd copy(::fcntl(holder.get(), F_DUPFD_CLOEXEC, 0));
    const Child heir([] { return ::pause(); });
    holder.reset();
    EXPECT_EQ(lock(there), EAGAIN);
    copy.reset();
    EXPECT_EQ(lock(there), EAGAIN);
  }
  // The kernel tells of the end of an open file after the last close.
  EXPECT_TRUE(wait_until(kLockWaitMs, [&] { return lock(there) == 0; })) << volume_.logs();
  EXPECT_EQ(lock(here), EAGAIN);
}

TEST_P(TwoMountsLocks, WaitForLock_Unlocked_IsGranted) {
  const int a = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR, 0600), b = ::open((b_ + "/f").c_str(), O_RDWR);
  ASSERT_EQ(::flock(a, LOCK_EX), 0);
  Child waiter([&] { return ::flock(b, LOCK_EX); });
  EXPECT_EQ(waiter.wait(300), -1);  // it waits
  EXPECT_EQ(::mkdir((b_ + "/meanwhile").c_str(), 0700), 0);
  ASSERT_EQ(::flock(a, LOCK_UN), 0);
  EXPECT_EQ(waiter.wait(kLockWaitMs), 0) << volume_.logs();
}

TEST_P(TwoMountsLocks, WaitForLock_Signal_EndsWithEintr) {
  const int a = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR, 0600), b = ::open((b_ + "/f").c_str(), O_RDWR);
  auto lock = whole(F_WRLCK);
  ASSERT_EQ(::fcntl(a, F_SETLK, &lock), 0);
  Child waiter([&] {
    let_end_waits(SIGUSR1);
    auto wanted = whole(F_WRLCK);
    return ::fcntl(b, F_SETLKW, &wanted) == 0 ? 1 : errno == EINTR ? 0 : 2;
  });
  EXPECT_EQ(waiter.wait(300), -1);
  waiter.signal(SIGUSR1);
  EXPECT_EQ(waiter.wait(kLockWaitMs), 0) << volume_.logs();
}

// So soon after the wait has begun that the kernel's INTERRUPT may overtake it.
TEST_P(TwoMountsLocks, WaitsForLock_SignalsAllTheTime_EachEndsWithEintr) {
  const int a = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR, 0600), b = ::open((b_ + "/f").c_str(), O_RDWR);
  auto lock = whole(F_WRLCK);
  ASSERT_EQ(::fcntl(a, F_SETLK, &lock), 0);
  Child waiter([&] {
    let_end_waits(SIGALRM);
    for (int i = 0; i < 100; i++) {
      auto wanted = whole(F_WRLCK);
      // Where the first signal comes before the wait, the next one ends it; where it is lost, none does, for the kernel
      // asks once.
      const itimerval soon{{0, 2'000}, {0, 1 + i % 150}};  // us
      ::setitimer(ITIMER_REAL, &soon, nullptr);
      if (::fcntl(b, F_SETLKW, &wanted) == 0) return 1;
      if (errno != EINTR) return 2;
    }
    return 0;
  });
  EXPECT_EQ(waiter.wait(kLockWaitMs), 0) << volume_.logs();
}

TEST_P(TwoMountsLocks, FlockAfterReopen_OldCloseTakesNothingAway) {
  for (int i = 0; i < shrunk(200); i++) {
    int a = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600);
    ASSERT_EQ(::flock(a, LOCK_SH), 0);
    ::close(a);
    a = ::open((a_ + "/f").c_str(), O_RDWR | O_CLOEXEC);  // and the kernel tells of the close only now
    ASSERT_EQ(::flock(a, LOCK_EX), 0);
    const int b = ::open((b_ + "/f").c_str(), O_RDWR | O_CLOEXEC);
    EXPECT_EQ(::flock(b, LOCK_EX | LOCK_NB), -1) << i;
    ::close(b), ::close(a);
  }
}

// The kernel gives the next open the number as an owner that the last one had.
TEST_P(TwoMountsLocks, OpenFileDescriptionLockAfterReopen_OldCloseTakesNothingAway) {
  const auto lock = [](const unique_fd& fd, int command, off_t byte) {
    auto wanted = whole(F_WRLCK);
    wanted.l_start = byte, wanted.l_len = 1;
    return fails(::fcntl(fd.get(), command, &wanted));
  };
  const auto held = [this] {
    return volume_.brick_status(0)["locks"].get<int>() + volume_.brick_status(1)["locks"].get<int>();
  };
  const unique_fd other = open(b_);
  for (int i = 0; i < shrunk(200); i++) {
    unique_fd fd = open(a_);
    ASSERT_EQ(lock(fd, F_OFD_SETLKW, 0), 0) << i;
    fd.reset();
    fd = open(a_);
    ASSERT_EQ(lock(fd, F_OFD_SETLKW, i % 2), 0) << i;
    ASSERT_TRUE(wait_until(kLockWaitMs, [&] { return held() == 1; })) << i << " " << held();
    ASSERT_EQ(lock(other, F_OFD_SETLK, i % 2), EAGAIN) << i;
  }
}

TEST_P(TwoMountsLocks, FlockWithoutWaiting_AfterTheHoldersClose_IsGranted) {
  for (int i = 0; i < shrunk(200); i++) {
    const int fd = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600);
    ASSERT_EQ(::flock(fd, LOCK_EX | LOCK_NB), 0) << i << " " << std::strerror(errno);
    ::close(fd);
  }
}

TEST_P(TwoMountsLocks, CycleOfWaits_OverFilesOfAllBricks_IsEdeadlk) {
  // Enough pairs that some lie on different bricks.
  for (int i = 0; i < 4; i++) {
    const std::string one = "/one" + std::to_string(i), two = "/two" + std::to_string(i);
    const int a1 = ::open((a_ + one).c_str(), O_CREAT | O_RDWR, 0600),
              a2 = ::open((a_ + two).c_str(), O_CREAT | O_RDWR, 0600);
    const int b1 = ::open((b_ + one).c_str(), O_RDWR), b2 = ::open((b_ + two).c_str(), O_RDWR);
    int ready[2];
    ASSERT_EQ(::pipe(ready), 0);
    auto lock = whole(F_WRLCK);
    ASSERT_EQ(::fcntl(a1, F_SETLK, &lock), 0);
    Child other([&] {
      auto mine = whole(F_WRLCK);
      if (::fcntl(b2, F_SETLK, &mine) != 0 || ::write(ready[1], "x", 1) != 1) return 1;
      mine = whole(F_WRLCK);
      return ::fcntl(b1, F_SETLKW, &mine) == 0 ? 0 : errno == EDEADLK ? 35 : 2;
    });
    char byte;
    ASSERT_EQ(::read(ready[0], &byte, 1), 1);
    lock = whole(F_WRLCK);
    const int mine = ::fcntl(a2, F_SETLKW, &lock) == 0 ? 0 : errno;
    for (const int fd : {a1, a2}) ::close(fd);
    const int theirs = other.wait(kLockWaitMs);
    EXPECT_TRUE(mine == EDEADLK || theirs == EDEADLK) << "mine " << mine << " theirs " << theirs;
    for (const int fd : {b1, b2, ready[0], ready[1]}) ::close(fd);
  }
}

}  // namespace
}  // namespace voldfs::test
