#include "fuse/transport/interrupts.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <vector>

#include "tests/lib/no_threads.h"

namespace voldfs::fuse {
namespace {

TEST(InterruptsTest, RequestAtWork_ItsFlagIsSet) {
  Interrupts interrupts;
  std::atomic<bool> flag = false, other = false;
  interrupts.begin(4, flag), interrupts.begin(6, other);
  EXPECT_EQ(interrupts.interrupt(4), 0u);
  EXPECT_TRUE(flag);
  EXPECT_FALSE(other);
}

TEST(InterruptsTest, ComesBeforeItsRequest_IsNotLost) {
  Interrupts interrupts;
  EXPECT_EQ(interrupts.interrupt(4), 0u);
  std::atomic<bool> other = false, flag = false;
  interrupts.begin(2, other), interrupts.begin(4, flag);
  EXPECT_FALSE(other);
  EXPECT_TRUE(flag);
  EXPECT_FALSE(interrupts.park(4, 7, 1));
}

TEST(InterruptsTest, Parked_ItsTicketIsTold_UntilItIsAnswered) {
  Interrupts interrupts;
  std::atomic<bool> flag = false;
  interrupts.begin(4, flag);
  EXPECT_TRUE(interrupts.park(4, 7, 1));
  EXPECT_EQ(interrupts.interrupt(4), 7u);
  EXPECT_FALSE(flag);
  interrupts.end(4);
  EXPECT_EQ(interrupts.interrupt(4), 0u);
}

TEST(InterruptsTest, Unanswered_AreAllButTheWaitsForLocks) {
  Interrupts interrupts;
  std::atomic<bool> flag = false;
  for (const uint64_t unique : {2, 4, 6, 8}) interrupts.begin(unique, flag);
  interrupts.park(4, 7, 1, /*may_wait=*/false);
  interrupts.park(6, 8, 1, /*may_wait=*/true);
  interrupts.end(8);
  EXPECT_EQ(interrupts.unanswered([](uint64_t) { return false; }), (std::vector<uint64_t>{2, 4}));
  EXPECT_EQ(interrupts.unanswered([](uint64_t ticket) { return ticket == 8; }), (std::vector<uint64_t>{2, 4, 6}));
}

TEST(InterruptsTest, ParkedWhereNoThreadCanBeHad_IsLookedAfterWithTheNextRequest) {
  std::promise<void> looked;
  std::atomic<int> looks = 0;
  Interrupts interrupts;
  interrupts.look_after_parked([&](uint64_t, uint32_t) {
    if (looks++ == 0) looked.set_value();
  });
  std::atomic<bool> flag = false, other = false;
  interrupts.begin(4, flag);
  {
    const test::NoThreads none;
    EXPECT_TRUE(interrupts.park(4, 7, 1));
  }
  interrupts.begin(6, other);
  EXPECT_EQ(looked.get_future().wait_for(std::chrono::seconds(20)), std::future_status::ready);
  interrupts.stop();
}

// Whenever it comes while a look is under way.
TEST(InterruptsTest, Parked_IsLookedAfter) {
  constexpr uint64_t kRequests = 10'000;
  std::atomic<uint64_t> seen = 0;
  std::vector<std::promise<void>> looks(kRequests + 1);
  Interrupts interrupts(std::chrono::milliseconds(0));
  interrupts.look_after_parked([&](uint64_t ticket, uint32_t) {
    if (seen.exchange(ticket) != ticket) looks[ticket].set_value();
  });
  for (uint64_t ticket = 1; ticket <= kRequests; ++ticket) {
    std::atomic<bool> flag = false;
    interrupts.begin(2 * ticket, flag);
    interrupts.park(2 * ticket, ticket, 1);
    ASSERT_EQ(looks[ticket].get_future().wait_for(std::chrono::seconds(20)), std::future_status::ready) << ticket;
    interrupts.end(2 * ticket);
  }
  interrupts.stop();
}

}  // namespace
}  // namespace voldfs::fuse
