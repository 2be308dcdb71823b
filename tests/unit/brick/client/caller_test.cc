#include <gtest/gtest.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <thread>

#include "brick/client/brick_client.h"

namespace voldfs::client {
namespace {

// A process in which a signal waits: it is stopped.
class StoppedProcess {
 public:
  StoppedProcess() : pid_(::fork()) {
    if (pid_ == 0) {
      ::signal(SIGUSR1, [](int) {});
      ::raise(SIGSTOP);
      ::_exit(0);
    }
    int status = 0;
    EXPECT_EQ(::waitpid(pid_, &status, WUNTRACED), pid_);
    EXPECT_TRUE(WIFSTOPPED(status));
  }
  ~StoppedProcess() { end(); }
  void signal(int number) const { EXPECT_EQ(::kill(pid_, number), 0); }
  void end() {
    if (pid_ <= 0) return;
    ::kill(pid_, SIGKILL);
    ::waitpid(pid_, nullptr, 0);
    pid_ = 0;
  }
  uint32_t pid() const { return static_cast<uint32_t>(pid_); }

 private:
  pid_t pid_;
};

class CallerTest : public testing::Test {
 protected:
  Caller caller(uint32_t pid) {
    Caller caller;
    caller.pid = pid;
    caller.interrupted = &interrupted_;
    caller.only_if_killed = true;
    return caller;
  }
  std::atomic<bool> interrupted_ = false;
};

TEST_F(CallerTest, DeadlySignal_IsSeen_AndGivenUpForWhenTold) {
  const StoppedProcess process;
  EXPECT_FALSE(caller(process.pid()).is_being_killed());
  process.signal(SIGQUIT);  // any other deadly one would end it at once
  EXPECT_TRUE(caller(process.pid()).is_being_killed());
  EXPECT_FALSE(caller(process.pid()).gives_up());
  interrupted_ = true;
  EXPECT_TRUE(caller(process.pid()).gives_up());
}

TEST_F(CallerTest, SignalThatItLivesOnAfter_GoesOn_ToldOrNot) {
  const StoppedProcess process;
  process.signal(SIGUSR1);
  process.signal(SIGCHLD);
  interrupted_ = true;
  EXPECT_FALSE(caller(process.pid()).gives_up());
  EXPECT_FALSE(caller(process.pid()).is_being_killed());
}

// The kernel writes back and reads ahead in the name of threads that may have gone.
TEST_F(CallerTest, ThreadThatHasGone_GivesUpIfTold) {
  StoppedProcess process;
  const uint32_t pid = process.pid();
  process.end();
  EXPECT_FALSE(caller(pid).is_being_killed());
  EXPECT_FALSE(caller(pid).gives_up());
  interrupted_ = true;
  EXPECT_TRUE(caller(pid).gives_up());
}

TEST_F(CallerTest, UnknownThread_NeverGivesUp) {
  interrupted_ = true;
  EXPECT_FALSE(caller(0).gives_up());
  EXPECT_FALSE(caller(0).is_being_killed());
}

TEST_F(CallerTest, NotOnlyIfKilled_GivesUpWhenTold) {
  Caller caller = this->caller(0);
  caller.only_if_killed = false;
  EXPECT_FALSE(caller.gives_up());
  interrupted_ = true;
  EXPECT_TRUE(caller.gives_up());
}

// A process whose first thread sleeps beyond all signals, and whose second one waits for ever. What comes for the
// process is the first one's, when it wakes.
class ProcessInVfork {
 public:
  ProcessInVfork() {
    int told[2], ends[2];
    EXPECT_EQ(0, ::pipe(told) | ::pipe(ends));
    pid_ = ::fork();
    if (pid_ == 0) {
      ::close(ends[1]);
      ::signal(SIGALRM, [](int) {});
      static std::atomic<uint32_t> other = 0;
      std::thread([] {
        other = static_cast<uint32_t>(::syscall(SYS_gettid));
        for (;;) ::pause();
      }).detach();
      while (other == 0) std::this_thread::yield();
      const uint32_t id = other;
      // Not vfork(), of which ThreadSanitizer makes a fork().
      const long child = ::syscall(SYS_clone, CLONE_VFORK | SIGCHLD, nullptr, nullptr, nullptr, nullptr);
      if (child == 0) {
        char byte = 0;  // until the test's end
        ::_exit(::write(told[1], &id, sizeof id) > 0 && ::read(ends[0], &byte, 1) == 0 ? 0 : 1);
      }
      ::_exit(0);
    }
    ::close(told[1]), ::close(ends[0]);
    end_ = ends[1];
    EXPECT_EQ(static_cast<ssize_t>(sizeof other_), ::read(told[0], &other_, sizeof other_));
    ::close(told[0]);
  }
  ~ProcessInVfork() {
    ::close(end_);
    ::waitpid(pid_, nullptr, 0);
  }
  pid_t pid() const { return pid_; }
  uint32_t other() const { return other_; }

 private:
  pid_t pid_ = -1;
  int end_ = -1;
  uint32_t other_ = 0;
};

TEST(HasSignal, OfTheProcess_IsTheOneThreadsThatItInterrupts) {
  const ProcessInVfork process;
  const auto first = static_cast<uint32_t>(process.pid());
  EXPECT_FALSE(has_signal(first));
  ASSERT_EQ(0, ::kill(process.pid(), SIGALRM));
  for (int i = 0; i < 20'000 && !has_signal(first); ++i) ::usleep(1'000);  // it may not be quite asleep yet
  EXPECT_TRUE(has_signal(first));
  EXPECT_FALSE(has_signal(process.other()));
}

}  // namespace
}  // namespace voldfs::client
