#include "mgmt/raft/pending_commands.h"

#include <gtest/gtest.h>

#include <future>

namespace voldfs::mgmt {
namespace {

using namespace std::chrono_literals;

TEST(PendingCommands, NoneReceived_ReadDoesNotWait) { EXPECT_TRUE(PendingCommands(1h).await_applied()); }

TEST(PendingCommands, Received_ReadWaitsUntilTheLastIsApplied) {
  PendingCommands pending(1h);
  pending.note_received(8);
  auto read = std::async(std::launch::async, [&] { return pending.await_applied(); });
  pending.note_applied(7);
  EXPECT_EQ(read.wait_for(20ms), std::future_status::timeout);
  pending.note_applied(8);
  EXPECT_TRUE(read.get());
}

TEST(PendingCommands, NeverAgreedOn_ReadGoesOn) {
  PendingCommands pending(1ms);
  pending.note_received(8);
  EXPECT_FALSE(pending.await_applied());
}

}  // namespace
}  // namespace voldfs::mgmt
