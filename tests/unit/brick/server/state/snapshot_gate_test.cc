#include "brick/server/state/snapshot_gate.h"

#include <gtest/gtest.h>

namespace voldfs::server {
namespace {

TEST(SnapshotGate, OneAttemptAtATime) {
  SnapshotGate gate;
  const Id first = Id::random(), second = Id::random();
  ASSERT_TRUE(gate.prepare(first));
  EXPECT_FALSE(gate.prepare(second));
  EXPECT_FALSE(gate.hold(second));
  gate.release(second, true);
  ASSERT_TRUE(gate.hold(first));
  gate.release(first, true);
  EXPECT_TRUE(gate.has_opened(first));
  EXPECT_TRUE(gate.prepare(second));
}

TEST(SnapshotGate, AChangeThatDoesNotEnd_RefusesTheHold) {
  SnapshotGate gate;
  const Id attempt = Id::random();
  ASSERT_TRUE(gate.prepare(attempt));
  const SnapshotGate::Pass running(gate);
  EXPECT_FALSE(gate.hold(attempt));
  EXPECT_TRUE(gate.is_idle());
}

TEST(SnapshotGate, AnAttemptThatStalls_LetsChangesGoOn_AndDoesNotCount) {
  SnapshotGate gate;
  const Id attempt = Id::random();
  ASSERT_TRUE(gate.prepare(attempt) && gate.hold(attempt));
  { const SnapshotGate::Pass waits(gate); }
  gate.release(attempt, true);
  EXPECT_FALSE(gate.has_opened(attempt));
}

}  // namespace
}  // namespace voldfs::server
