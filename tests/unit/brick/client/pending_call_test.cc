#include <gtest/gtest.h>
#include <sys/resource.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <thread>
#include <vector>

#include "brick/base/clock.h"
#include "brick/client/brick_client.h"
#include "tests/lib/eventually.h"
#include "tests/unit/brick/server/running_brick.h"

namespace voldfs::client {
namespace {

// A crowd of calls that wait must leave the CPU to the election or restart that they are waiting for.
class WaitingCallsFault : public testing::Test {
 protected:
  static constexpr unsigned kCalls = 700;

  void SetUp() override { ASSERT_TRUE(client_->connect(10'000)); }

  void begin_calls() {
    for (unsigned i = 0; i < kCalls; ++i) {
      threads_.emplace_back([this] {
        Caller caller;
        caller.interrupted = &interrupted_;
        const auto reply = client_->call(wire::Request(wire::Op::kStatfs), caller);
        if (reply) ++answered_;
        else EXPECT_EQ(reply.error().code, EINTR);
      });
    }
  }
  // Whether a second comes in which the whole process wakes less than `per_second` times. A busy machine only helps.
  static bool calms_down_to(int64_t per_second) {
    const auto wakeups = [] {
      rusage usage{};
      EXPECT_EQ(::getrusage(RUSAGE_SELF, &usage), 0);
      return usage.ru_nvcsw;
    };
    int64_t since_ms = boottime_ms(), before = wakeups();
    return test::eventually([&] {
      if (boottime_ms() - since_ms < 1'000) return false;
      if (wakeups() - before < per_second) return true;
      since_ms = boottime_ms();
      before = wakeups();
      return false;
    });
  }

  server::RunningBrick brick_;
  std::unique_ptr<BrickClient> client_ = brick_.connect();
  std::atomic<bool> interrupted_ = false;
  std::atomic<unsigned> answered_ = 0;
  std::vector<std::jthread> threads_;
};

TEST_F(WaitingCallsFault, BrickIsDown_WakeRarely_AndAllAreAnswered) {
  brick_.kill();
  begin_calls();
  EXPECT_TRUE(calms_down_to(5'000));
  brick_.start();
  threads_.clear();
  EXPECT_EQ(answered_, kCalls);
}

TEST_F(WaitingCallsFault, BrickIsDown_AllCanBeInterrupted) {
  brick_.kill();
  begin_calls();
  interrupted_ = true;
  threads_.clear();
  EXPECT_EQ(answered_, 0U);
}

TEST_F(WaitingCallsFault, AllSlotsAreBusy_WakeRarely_AndAllAreAnswered) {
  ClientOptions options = brick_.client_options();
  options.connections_max = wire::kSlotsMax;
  client_ = std::make_unique<BrickClient>(brick_.address(), std::make_shared<ClientOptions>(options), Notifications{});
  ASSERT_TRUE(client_->connect(10'000));
  std::vector<std::unique_ptr<PendingCall>> holders;
  for (uint32_t i = 1; i < wire::kSlotsMax; ++i)
    holders.emplace_back(std::make_unique<PendingCall>(*client_, wire::Request(wire::Op::kStatfs), Caller{}))->send();
  begin_calls();
  EXPECT_TRUE(calms_down_to(5'000));
  EXPECT_EQ(answered_, 0U);
  holders.clear();
  threads_.clear();
  EXPECT_EQ(answered_, kCalls);
}

}  // namespace
}  // namespace voldfs::client
