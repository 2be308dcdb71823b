#include "brick/base/ring_wait.h"

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/eventually.h"
#include "tests/lib/machine.h"

namespace voldfs {
namespace {

// A ring that waits for a descriptor to become readable.
class Polling {
 public:
  explicit Polling(const unique_fd& fd) {
    if (::io_uring_queue_init(2, &ring, 0) != 0) std::abort();
    ::io_uring_prep_poll_add(::io_uring_get_sqe(&ring), fd.get(), POLLIN);
  }
  ~Polling() { ::io_uring_queue_exit(&ring); }
  io_uring ring{};
};

// Threads of the whole machine that count as waiting for I/O.
int threads_in_iowait() {
  std::ifstream stat("/proc/stat");
  int count = -1;
  for (std::string word; stat >> word;)
    if (word == "procs_blocked") stat >> count;
  return count;
}

TEST(RingWait, NothingCompletes_TimesOut_AndLaterHasTheCompletion) {
  const unique_fd event(::eventfd(0, EFD_CLOEXEC));
  Polling polling(event);
  const __kernel_timespec soon{0, 1'000};
  EXPECT_EQ(submit_and_wait(polling.ring, 1, &soon), 1);  // submitted
  EXPECT_EQ(submit_and_wait(polling.ring, 1, &soon), -ETIME);
  ASSERT_EQ(::eventfd_write(event.get(), 1), 0);
  EXPECT_EQ(submit_and_wait(polling.ring, 1), 0);
  EXPECT_EQ(::io_uring_cq_ready(&polling.ring), 1u);
}

TEST(RingWait, Sleepers_DoNotCountAsWaitingForIo) {
  constexpr int kThreads = 200;  // far more than wait for the disks beside this test
  const unique_fd event(::eventfd(0, EFD_CLOEXEC));
  if (!test::kernel_is_at_least(6, 15)) GTEST_SKIP() << "before kernel 6.15";
  std::vector<std::atomic<pid_t>> ids(kThreads);
  std::vector<std::jthread> threads;
  for (auto& id : ids)
    threads.emplace_back([&] {
      Polling polling(event);
      id = ::gettid();
      while (::io_uring_cq_ready(&polling.ring) == 0) submit_and_wait(polling.ring, 1);
    });
  const auto sleeps = [](pid_t id) {
    std::string line;
    std::getline(std::ifstream("/proc/self/task/" + std::to_string(id) + "/stat"), line);
    return line.find(") S ") != std::string::npos;
  };
  EXPECT_TRUE(test::eventually([&] { return std::all_of(ids.begin(), ids.end(), sleeps); }));
  EXPECT_TRUE(test::eventually([] { return threads_in_iowait() < kThreads; }));
  EXPECT_EQ(::eventfd_write(event.get(), 1), 0);
}

}  // namespace
}  // namespace voldfs
