#include "brick/replica/stream/stream_gate.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "tests/lib/eventually.h"

namespace voldfs::replica {
namespace {

class StreamGateTest : public testing::Test {
 protected:
  static constexpr size_t kLarge = size_t{1} << 20;
  static constexpr StreamGate::Thread kWorker{1, 100}, kWriter{1, 101};

  size_t pass(size_t bytes, bool is_divisible = true) {
    return gate_.await_turn({now_us_, bytes, is_divisible}, bytes);
  }
  void meet_backlog() {
    gate_.appended(++index_, kLarge);
    gate_.note_small_request(kWorker);
  }
  // Returns whether the gate throttles after `thread` has made `count` small requests behind a backlog.
  bool limits_after_requests(const StreamGate::Thread& thread, uint32_t count = 1) {
    gate_.appended(++index_, kLarge);
    for (uint32_t i = 0; i < count; ++i) gate_.note_small_request(thread);
    gate_.confirmed(index_);
    return limits();
  }
  bool limits() {
    const size_t piece = pass(kLarge);
    gate_.appended(index_, piece);  // This record is confirmed already, so the window stays as it is.
    return piece < kLarge;
  }
  std::future<size_t> waiting_write(size_t bytes, bool is_divisible = true) {
    const size_t before = gate_.waiting();
    auto passed = std::async(std::launch::async, [=, this] { return pass(bytes, is_divisible); });
    EXPECT_TRUE(test::eventually([&] { return gate_.waiting() > before; }));
    return passed;
  }
  // Returns the size of the last piece.
  size_t write_with_delay(int64_t delay_us) {
    size_t piece = 0;
    for (int i = 0; i < 40; ++i) {
      piece = pass(kLarge);
      gate_.appended(++index_, piece);
      now_us_ += delay_us;
      gate_.confirmed(index_);
    }
    return piece;
  }

  std::atomic<int64_t> now_us_ = 1;
  StreamGate gate_{[this] { return now_us_.load(); }};
  uint64_t index_ = 0;
};

TEST_F(StreamGateTest, Writer_Alone_IsNotLimited) {
  gate_.note_small_request(kWorker);
  gate_.appended(++index_, 8 * kLarge);
  EXPECT_EQ(pass(kLarge), kLarge);
}

TEST_F(StreamGateTest, Writer_BesideSmallRequests_WaitsAndGoesInPieces) {
  meet_backlog();
  auto write = waiting_write(kLarge);
  EXPECT_EQ(pass(4096), 4096U);
  gate_.confirmed(index_);
  EXPECT_EQ(write.get(), kEagerBytes);
  EXPECT_EQ(pass(kLarge, false), kLarge);
  now_us_ += kGateHoldUs;
  EXPECT_EQ(pass(kLarge), kLarge);
}

TEST_F(StreamGateTest, SmallRequests_OfAWriter_AreFreeUpToABoundAfterEachBatch) {
  for (int file = 0; file < 3; ++file) {
    gate_.note_large_batch(kWriter);
    EXPECT_FALSE(limits_after_requests(kWriter, kGateFreeRequests));
  }
  EXPECT_TRUE(limits_after_requests(kWriter));
}

TEST_F(StreamGateTest, FirstBatch_OfAThread_EndsTheWaitsThatItsCreateHasCaused) {
  gate_.appended(++index_, kLarge);
  gate_.note_small_request(kWriter);
  auto write = waiting_write(kLarge);
  gate_.note_large_batch(kWriter);
  EXPECT_EQ(write.get(), kLarge);
}

TEST_F(StreamGateTest, Batch_OfOneThread_LeavesTheLimitForAnotherInPlace) {
  for (const StreamGate::Thread other : {kWorker, {kWriter.session + 1, kWriter.pid}, {kWriter.session, 0}}) {
    EXPECT_TRUE(limits_after_requests(other));
    now_us_ += kGateHoldUs / 2;
    EXPECT_TRUE(limits_after_requests(kWriter, kGateFreeRequests + 1));
    gate_.note_large_batch(kWriter);
    EXPECT_TRUE(limits());
    now_us_ += kGateHoldUs / 2;
    EXPECT_FALSE(limits());
  }
}

// The batches of an older release name no thread, and no request from outside of the mount's PID namespace does.
TEST_F(StreamGateTest, Batch_WithoutAThread_FreesNoRequest) {
  constexpr StreamGate::Thread kUnknown{1, 0};
  gate_.note_large_batch(kUnknown);
  EXPECT_TRUE(limits_after_requests(kUnknown));
  gate_.note_large_batch(kUnknown);
  EXPECT_TRUE(limits());
}

TEST_F(StreamGateTest, Threads_BeyondTheBound_DisplaceTheOneThatIsSilentLongest) {
  gate_.note_large_batch(kWriter);
  gate_.note_large_batch(kWorker);
  for (uint32_t pid = 1; pid < kGateThreadsMax; ++pid) {
    ++now_us_;
    gate_.note_large_batch(kWriter);
    gate_.note_small_request({2, pid});
  }
  EXPECT_FALSE(limits_after_requests(kWriter));
  EXPECT_TRUE(limits_after_requests(kWorker));
}

TEST_F(StreamGateTest, SmallerWrite_GoesFirst_AndItsFailureHoldsUpNobody) {
  meet_backlog();
  auto large = waiting_write(kLarge), smaller = waiting_write(kGateWindowMin, false);
  gate_.confirmed(index_);
  EXPECT_EQ(smaller.get(), kGateWindowMin);
  EXPECT_EQ(gate_.waiting(), 1U);
  now_us_ += 2 * kRecheckMs * 1000;
  EXPECT_EQ(large.get(), kEagerBytes);
}

TEST_F(StreamGateTest, Window_GrowsOnALongPath_AndShrinksWithAQueue) {
  meet_backlog();
  gate_.confirmed(index_);
  EXPECT_EQ(write_with_delay(5'000), kLarge);
  EXPECT_EQ(write_with_delay(15'000), kEagerBytes);
}

TEST_F(StreamGateTest, Stream_ThatStandsStill_GetsItsBacklogUntilItIsFastAgain) {
  meet_backlog();
  auto write = waiting_write(kLarge);
  now_us_ += kGateSlowAfterUs + 1;
  EXPECT_EQ(write.get(), kLarge);
  meet_backlog();
  EXPECT_EQ(pass(kLarge), kLarge);
  meet_backlog();
  gate_.confirmed(index_);
  EXPECT_EQ(pass(kLarge), kEagerBytes);
}

TEST_F(StreamGateTest, Stream_ThatTricklesForOneWriter_GetsItsBacklog) {
  constexpr int64_t kPieceUs = kGateSlowAfterUs / 2 - 1;
  for (int i = 0; i < 2; ++i) {
    meet_backlog();
    auto write = waiting_write(kLarge);
    now_us_ += kPieceUs;
    gate_.confirmed(index_);
    EXPECT_EQ(write.get(), kEagerBytes);
  }
  meet_backlog();
  auto write = waiting_write(kLarge);
  now_us_ += kPieceUs;
  EXPECT_TRUE(test::eventually([&] { return gate_.waiting() == 0; }));
  gate_.open_permanently();
  EXPECT_EQ(write.get(), kLarge);
}

TEST_F(StreamGateTest, EndOfTheTerm_EndsAllWaits) {
  meet_backlog();
  auto first = waiting_write(kLarge), second = waiting_write(kLarge);
  gate_.open_permanently();
  EXPECT_EQ(first.get() + second.get(), 2 * kLarge);
}

}  // namespace
}  // namespace voldfs::replica
