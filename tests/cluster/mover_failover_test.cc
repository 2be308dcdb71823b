#include <fcntl.h>
#include <gtest/gtest.h>

#include <atomic>
#include <memory>
#include <thread>

#include "tests/lib/cluster.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/eventually.h"
#include "tests/lib/movers.h"
#include "tests/lib/steps.h"

// A server that is also a client dies while a mover holds a directory. The new primary waits for the dead mount until
// the end of its grace period, but the other mounts must not.
namespace voldfs::test {
namespace {

bool carries_step(const wire::Request& request, wire::Step step) {
  for (auto rest = request.data(); !rest.empty();)
    if (wire::take_step(rest).value().step == step) return true;
  return false;
}

// The parameter is the step after which the server dies.
class MoverFailoverFault : public testing::TestWithParam<wire::Step> {
 protected:
  static constexpr uint16_t kFailing = 2;

  void kill_primary_with_its_mount() {
    server::BrickServer& primary = cluster_.brick(kFailing);
    primary.faults().any = primary.faults().refuse_connections = true;  // The mount cannot end its session.
    primary.cut_connections();
    ASSERT_TRUE(eventually([&] { return !doomed_->components().topology.is_up(kFailing); }));
    doomed_.reset();
    cluster_.kill(kFailing);
  }

  bool is_in_grace() { return nlohmann::json::parse(cluster_.brick(kFailing).status()).at("grace"); }

  Cluster cluster_{{.bricks = 2,
                    .grace_ms = 20'000,
                    .down_timeout_ms = 60'000,
                    .lease_ms = 20'000,
                    .replicas = Replicas::kThree,
                    .election_timeout_ms = 1'000}};
  std::unique_ptr<dht::Volume> doomed_ = cluster_.mount();
};

TEST_P(MoverFailoverFault, HeldDirectory_IsReleasedDuringTheGracePeriod) {
  auto survivor = std::make_unique<TreeMount>(cluster_);
  survivor->file(survivor->root, "before");
  start_reshuffle(cluster_, {1, 3});
  std::atomic<bool> has_struck = false, has_created = false;
  bool is_due = false;
  {
    SteppedMovers movers(cluster_);
    for (auto& [ordinal, mover] : movers.each) {
      mover.components().rpc.before_request = [&](uint16_t brick, const wire::Request& request) {
        if (request.header().op != static_cast<uint16_t>(wire::Op::kMover) || has_struck) return Result<void>();
        if (is_due) kill_primary_with_its_mount(), has_struck = true;
        is_due = carries_step(request, GetParam()) && (GetParam() != wire::Step::kHold || brick == kFailing);
        return Result<void>();
      };
    }
    const std::jthread moving([&] { EXPECT_TRUE(eventually([&] { return movers.pass() || has_created; })); });
    ASSERT_TRUE(eventually([&] { return has_struck.load(); }));
    for (const uint16_t brick : {uint16_t{1}, kFailing})
      survivor->file(survivor->root, cluster_.name_at(brick, survivor->root, std::to_string(brick) + "-"));
    EXPECT_TRUE(is_in_grace());
    has_created = true;
  }
  EXPECT_EQ(SteppedMovers(cluster_).finish(), "");
  EXPECT_EQ(survivor->names(survivor->root).size(), 3U);
  survivor.reset();
  EXPECT_EQ(cluster_.check(), "");
}

INSTANTIATE_TEST_SUITE_P(All, MoverFailoverFault, testing::Values(wire::Step::kHold, wire::Step::kJournalWrite),
                         [](const auto& each) {
                           return each.param == wire::Step::kHold ? "BeforeTheCommit" : "AfterTheCommit";
                         });

}  // namespace
}  // namespace voldfs::test
