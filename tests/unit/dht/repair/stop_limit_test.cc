#include <gtest/gtest.h>

#include "brick/base/clock.h"
#include "brick/client/limits.h"
#include "dht/rebalance/mover.h"
#include "dht/repair/maintenance.h"
#include "tests/lib/eventually.h"
#include "tests/unit/brick/client/fake_replica.h"

namespace voldfs::dht {
namespace {

using client::FakeReplica;

// A volume with a task, whose one primary freezes in the first request.
class StopLimitTest : public testing::Test {
 protected:
  StopLimitTest() {
    replica_.set({.is_primary = true, .serves = true, .freezes_at = wire::Op::kDirGet});
    BrickEntry& brick = map_.bricks.emplace_back();
    brick.id = FakeReplica::kBrick;
    brick.ordinal = map_.root_home = 1;
    brick.set_replicas({{Id::random(), "a", "127.0.0.1", replica_.port(), "", "/brick"}});
    map_.volume = map_.incarnation = Id::random();
    map_.name = "vol";
    map_.layouts.emplace_back(1, HashRule::kXxh3Rendezvous1, std::vector<Target>{{1, brick.id, 100}});
    map_.task = Task{.id = Id::random()};
  }

  void expect_end_before_the_set_is_down(auto worker) {
    ASSERT_TRUE(test::eventually([this] { return replica_.is_frozen.load(); }));
    const int64_t begin_ms = boottime_ms();
    worker.reset();
    EXPECT_TRUE(test::in_time(boottime_ms() - begin_ms, client::kSetDownMs - client::kSilenceMs));
  }

  FakeReplica replica_;
  VolumeMap map_;
};

TEST_F(StopLimitTest, Mover_InARequestThatHangs_Ends) {
  Pacer pacer;
  const Mover::Brick brick{1, 0, [] { return 1; }, [this] { return map_.to_json(); }, FakeReplica::secret(), pacer};
  expect_end_before_the_set_is_down(std::make_unique<Mover>(brick, client::ClientOptions{}));
}

TEST_F(StopLimitTest, Maintenance_InARequestThatHangs_Ends) {
  Maintenance::Brick brick;
  brick.ordinal = 1;
  brick.chores = [] { return Maintenance::Chores{}; };
  brick.load_cursor = [](wire::StoredWalk) { return std::nullopt; };
  brick.map = [this] { return map_.to_json(); };
  brick.secret = FakeReplica::secret();
  expect_end_before_the_set_is_down(std::make_unique<Maintenance>(brick, Maintenance::Options{}));
}

}  // namespace
}  // namespace voldfs::dht
