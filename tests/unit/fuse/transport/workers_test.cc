#include "fuse/transport/workers.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <climits>
#include <condition_variable>
#include <latch>
#include <memory>
#include <mutex>
#include <set>
#include <vector>

#include "brick/base/clock.h"
#include "fuse/protocol/limits.h"
#include "tests/lib/eventually.h"

namespace voldfs::fuse {
namespace {

// Hands out requests. `parked`: none is answered before the test says so, and a channel takes one at a time.
class Requests final : public Transport {
 public:
  explicit Requests(unsigned channels = UINT_MAX, bool parked = true) : channels_(channels), parked_(parked) {}
  Result<std::shared_ptr<Channel>> open_channel() override {
    if (channels_ == 0) return fail(EAGAIN);
    --channels_;
    return std::make_shared<Entry>(*this);
  }
  bool channels_are_reusable() const override { return !parked_; }

  // False: nobody takes them all.
  bool hand_out(unsigned count) {
    std::unique_lock lock(mutex_);
    left_ += count;
    changed_.notify_all();
    return changed_.wait_for(lock, std::chrono::seconds(30), [this] { return left_ == 0; });
  }
  void end() {
    std::lock_guard lock(mutex_);
    is_over_ = true;
    changed_.notify_all();
  }

 private:
  class Entry final : public Channel {
   public:
    explicit Entry(Requests& requests) : requests_(requests) {}
    Result<std::span<std::byte>> receive(std::span<std::byte> buffer) override {
      return buffer.first(requests_.take() ? 1 : 0);
    }
    Result<void> send(const iovec*, int) override { return {}; }
    bool is_free() const override { return !requests_.parked_; }
    void await_answer(const std::stop_token&) override { requests_.await_end(); }

   private:
    Requests& requests_;
  };

  bool take() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return left_ != 0 || is_over_; });
    if (is_over_) return false;
    if (--left_ == 0) changed_.notify_all();
    return true;
  }
  void await_end() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return is_over_; });
  }

  std::atomic<unsigned> channels_;  // that may still be opened
  const bool parked_;
  std::mutex mutex_;
  std::condition_variable changed_;
  unsigned left_ = 0;     // guarded by mutex_
  bool is_over_ = false;  // guarded by mutex_
};

TEST(Workers, MoreWaitForLocksThanMayBeAtWork_TheNextRequestIsTaken) {
  Requests requests;
  Workers workers(requests, [](std::span<std::byte>) {});
  ASSERT_TRUE(workers.start());
  EXPECT_TRUE(requests.hand_out(kWorkersMax));
  EXPECT_TRUE(requests.hand_out(1));
  requests.end();
  workers.wait(0);
}

TEST(Workers, NoFurtherOneCanBeStarted_TheLastOneKnows) {
  Requests requests(2);
  std::atomic<unsigned> followed = 0, last = 0;
  std::latch both(2);
  Workers workers(requests, [&](std::span<std::byte>) {
    ++(WorkerBuffers::current().is_followed() ? followed : last);
    both.count_down();
  });
  ASSERT_TRUE(workers.start());
  ASSERT_TRUE(requests.hand_out(1));
  ASSERT_TRUE(requests.hand_out(1));
  both.wait();  // once the requests have ended, the first one waits for the next and follows the second
  requests.end();
  workers.wait(0);
  EXPECT_EQ(followed, 1u);
  EXPECT_EQ(last, 1u);
}

// Each waits for the others of its burst. A std::barrier of GCC 12 spins for ever once somebody of the next burst comes
// before all of this one have.
class Meeting {
 public:
  explicit Meeting(unsigned size) : size_(size) {}
  void arrive_and_wait() {
    std::unique_lock lock(mutex_);
    const unsigned complete = (arrived_++ / size_ + 1) * size_;
    changed_.notify_all();
    changed_.wait(lock, [&] { return arrived_ >= complete; });
  }
  void wait(unsigned meetings) {  // until so many have taken place
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return arrived_ >= meetings * size_; });
  }

 private:
  const unsigned size_;
  std::mutex mutex_;
  std::condition_variable changed_;
  unsigned arrived_ = 0;  // guarded by mutex_
};

// With as many threads as the application has, all make their requests at once, and then none.
TEST(Workers, BurstsOfRequests_AreServedByTheSameOnes) {
  constexpr unsigned kBurst = 8, kBursts = 50;
  Requests requests(UINT_MAX, false);
  Meeting together(kBurst);
  std::mutex mutex;
  std::set<pid_t> threads;
  Workers workers(requests, [&](std::span<std::byte>) {
    {
      std::lock_guard lock(mutex);
      threads.insert(::gettid());
    }
    together.arrive_and_wait();
  });
  ASSERT_TRUE(workers.start());
  for (unsigned i = 0; i < kBursts; ++i) {
    ASSERT_TRUE(requests.hand_out(kBurst));
    together.wait(i + 1);
  }
  requests.end();
  workers.wait(0);
  EXPECT_LE(threads.size(), 5 * kBurst);  // a burst begins while others still end
}

// A mount over io_uring has some for each CPU.
TEST(Workers, SeveralWithRequestsThatDoNotEnd_AreWaitedForTogether) {
  constexpr uint32_t kWaitMs = 1'000;
  Requests requests[4];
  std::vector<std::unique_ptr<Workers>> workers;
  std::vector<Workers*> all;
  for (Requests& each : requests) {
    workers.push_back(std::make_unique<Workers>(each, [](std::span<std::byte>) {}));
    ASSERT_TRUE(workers.back()->start());
    EXPECT_TRUE(each.hand_out(1));
    all.push_back(workers.back().get());
  }
  const int64_t begin_ms = boottime_ms();
  EXPECT_FALSE(Workers::wait(all, kWaitMs));
  EXPECT_TRUE(test::in_time(boottime_ms() - begin_ms, 2 * kWaitMs));
  for (Requests& each : requests) each.end();
  EXPECT_TRUE(Workers::wait(all, 0));
}

}  // namespace
}  // namespace voldfs::fuse
