#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstring>
#include <future>

#include "brick/base/clock.h"
#include "brick/base/status/status.h"
#include "dht/snapshot/agent.h"
#include "dht/snapshot/control_calls.h"
#include "tests/lib/cluster.h"
#include "tests/lib/eventually.h"
#include "tests/lib/servers_key.h"

namespace voldfs::test {
namespace {

// Three bricks, of which the first is the root's home.
class SnapshotControl : public testing::Test {
 protected:
  using Step = wire::SnapshotStep;

  explicit SnapshotControl(const Cluster::Options& options = {.bricks = 3}) : cluster_(options) {
    set_option(kSnapshotsOption, "on");
  }

  void set_option(const char* key, const char* value) {
    cluster_.change_map([&](dht::VolumeMap& map) { map.options[key] = value; });
  }
  std::unique_ptr<dht::Volume> connect() const {
    client::ClientOptions options;
    options.secret = servers_key();
    return dht::open_for_snapshots(cluster_.map(), options).value();
  }
  std::unique_ptr<dht::SnapshotAgent> agent_of(uint16_t brick, int64_t abandon_timeout_ms = 600'000,
                                               int64_t deferral_max_ms = 86'400'000) {
    server::BrickServer& server = cluster_.brick(brick);
    return std::make_unique<dht::SnapshotAgent>(dht::SnapshotAgent::Brick{brick, [&] { return server.maps_taken(); },
                                                                          [&] { return server.map(); }, servers_key},
                                                dht::SnapshotAgentOptions{.poll_interval_ms = 20,
                                                                          .sync_interval_ms = 50,
                                                                          .abandon_timeout_ms = abandon_timeout_ms,
                                                                          .deferral_max_ms = deferral_max_ms});
  }

  static std::string error_of(const auto& result) { return result ? "" : result.error(); }
  std::string take(const std::string& name, int64_t retry_timeout_ms = 60'000) {
    return error_of(
        dht::take_snapshot(*volume_, {.name = name, .has_timestamp = false, .retry_timeout_ms = retry_timeout_ms}));
  }
  status::Snapshots report(uint16_t brick) {
    return *status::Brick::from_wire(cluster_.brick(brick).status()).snapshots;
  }
  std::string names_at(uint16_t brick) {
    std::string names;
    for (const status::Snapshot& each : report(brick).list) names += (names.empty() ? "" : " ") + each.name;
    return names;
  }
  void expect_everywhere(const std::string& names) {
    for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) {
      EXPECT_EQ(names_at(brick), names) << brick;
      EXPECT_EQ(report(brick).incomplete, 0U) << brick;
    }
  }

  // `hook` returns whether the request is sent.
  void before_steps(const std::function<bool(uint16_t brick, Step step, const wire::Request& request)>& hook) {
    volume_->components().rpc.before_request = [hook](uint16_t brick, const wire::Request& request) -> Result<void> {
      if (static_cast<wire::Op>(request.header().op) != wire::Op::kSnapshotControl) return {};
      wire::SnapshotControlBody body;
      std::memcpy(&body, request.body().data(), sizeof body);
      return hook(brick, body.step, request) ? Result<void>() : fail(EHOSTDOWN);
    };
  }
  void once_before(Step wanted, const std::function<void()>& action) {
    before_steps([=, is_done = false](uint16_t, Step step, const wire::Request&) mutable {
      if (step == wanted && !std::exchange(is_done, true)) action();
      return true;
    });
  }

  Cluster cluster_;
  std::unique_ptr<dht::Volume> volume_ = connect();
};

TEST_F(SnapshotControl, TakenAndDeleted_EveryBrickKnowsAtOnce) {
  ASSERT_EQ(take("a"), "");
  const voldfs::Snapshot stamped = dht::take_snapshot(*volume_, {.name = "a"}).value();
  EXPECT_EQ(stamped.name, "a" + snapshot_timestamp(stamped.created_s));
  expect_everywhere("a " + stamped.name);
  EXPECT_EQ(error_of(dht::delete_snapshot(*volume_, "a")), "");
  expect_everywhere(stamped.name);
  EXPECT_THAT(error_of(dht::delete_snapshot(*volume_, "a")), testing::HasSubstr("has no snapshot \"a\""));
}

TEST_F(SnapshotControl, BadOrTakenNameOrOneTooMany_IsRefusedBeforeAnyStep) {
  ASSERT_EQ(take("a"), "");
  once_before(Step::kPrepare, [] { ADD_FAILURE(); });
  EXPECT_EQ(take("a"), "Snapshot a already exists.");
  EXPECT_THAT(take("a/b"), testing::HasSubstr("may contain only"));
  for (const size_t size : {0, 240})
    EXPECT_THAT(error_of(dht::take_snapshot(*volume_, {.name = std::string(size, 'x')})),
                testing::HasSubstr("1 to 255"));
  const SnapshotList full{.snapshots = std::vector<voldfs::Snapshot>(kSnapshotsMax)};
  EXPECT_THAT(error_of(dht::check_new_snapshot(full, {.name = "b"})), testing::HasSubstr("at most 256"));
}

TEST_F(SnapshotControl, SeveralTakersAtOnce_AllSucceed) {
  std::vector<std::future<void>> takers;
  for (const char* name : {"a", "a", "b", "c"})
    takers.push_back(std::async(
        std::launch::async, [this, name] { EXPECT_EQ(error_of(dht::take_snapshot(*connect(), {.name = name})), ""); }));
  for (auto& taker : takers) taker.get();
  EXPECT_EQ(report(1).list.size(), 4U);
  expect_everywhere(names_at(1));
}

TEST_F(SnapshotControl, AnyStepFails_NothingStaysAndTheNextSucceeds) {
  for (const Step lost : {Step::kPrepare, Step::kHold, Step::kOpen, Step::kSync}) {
    before_steps([lost](uint16_t brick, Step step, const wire::Request&) { return brick != 2 || step != lost; });
    EXPECT_NE(take("a", 0), "");
    expect_everywhere("");
  }
  volume_ = connect();
  EXPECT_EQ(take("a", wire::kSnapshotAttemptMs / 2), "");
}

TEST_F(SnapshotControl, AnswerToTheCommitIsLost_ItIsAskedAgain) {
  int commits = 0;
  before_steps([&](uint16_t brick, Step step, const wire::Request& request) {
    if (step != Step::kCommit || ++commits > 1) return true;
    EXPECT_TRUE(connect()->components().rpc.call(brick, request, kRoot));
    return false;
  });
  EXPECT_EQ(take("a"), "");
  EXPECT_EQ(commits, 2);
  expect_everywhere("a");
}

TEST_F(SnapshotControl, BrickJoinsMeanwhile_IsInTheSnapshot) {
  once_before(Step::kHold, [this] { cluster_.add_brick(); });
  ASSERT_EQ(take("a"), "");
  const SnapshotList list = dht::list_snapshots(*volume_).value().list;
  EXPECT_EQ(list.snapshots.at(0).last_ordinal, 4);
  EXPECT_FALSE(list.is_broken(list.snapshots.at(0).number));
  expect_everywhere("a");
}

TEST_F(SnapshotControl, NewHomeHasMissedASnapshot_DoesNotDeleteIt) {
  before_steps([](uint16_t brick, Step step, const wire::Request&) { return brick != 2 || step != Step::kMerge; });
  ASSERT_EQ(take("a"), "");
  ASSERT_EQ(names_at(2), "");
  cluster_.change_map([](dht::VolumeMap& map) { map.root_home = 2; });
  volume_ = connect();
  ASSERT_EQ(take("b"), "");
  expect_everywhere("a b");
}

TEST_F(SnapshotControl, BrickIsDown_OnlyTakingIsRefusedAndTheAgentTellsItLater) {
  ASSERT_EQ(take("a"), "");
  const auto agent = agent_of(1);
  cluster_.stop(3);
  EXPECT_THAT(take("b"), testing::HasSubstr("All bricks must be online"));
  EXPECT_THAT(dht::list_snapshots(*volume_).value().brick_errors,
              testing::ElementsAre(testing::EndsWith(cluster_.map().brick(3)->path + " does not respond.")));
  EXPECT_EQ(error_of(dht::delete_snapshot(*volume_, "a")), "");
  cluster_.restart(3);
  EXPECT_TRUE(eventually([&] { return names_at(3).empty(); }));
}

TEST_F(SnapshotControl, HomeIsDown_ListsButDoesNotDelete) {
  ASSERT_EQ(take("a"), "");
  cluster_.stop(1);
  EXPECT_THAT(error_of(dht::delete_snapshot(*volume_, "a")), testing::HasSubstr("does not respond"));
  const dht::MergedSnapshotList found = dht::list_snapshots(*connect()).value();
  EXPECT_FALSE(found.is_authoritative);
  EXPECT_NE(found.list.find("a"), nullptr);
}

TEST_F(SnapshotControl, DiskIsLost_EveryBrickLearnsThatTheSnapshotIsBroken) {
  ASSERT_EQ(take("a"), "");
  cluster_.lose_disk(3);
  const auto agent = agent_of(1);
  EXPECT_TRUE(eventually([&] { return names_at(3) == "a" && report(2).list.at(0).broken; }));
}

TEST_F(SnapshotControl, TakerDies_TheAgentAbortsItsAttempt) {
  before_steps([](uint16_t, Step step, const wire::Request&) { return step < Step::kSync; });
  ASSERT_NE(take("a", 0), "");
  ASSERT_NE(report(2).incomplete, 0U);
  const auto agent = agent_of(1, 1'000);
  EXPECT_TRUE(eventually([&] { return report(2).incomplete == 0 && report(2).deleting == 0; }));
  EXPECT_EQ(names_at(1), "");
}

TEST_F(SnapshotControl, Schedule_RunsAtTheHomeAndSparesManualSnapshots) {
  ASSERT_EQ(take("auto"), "");
  volume_.reset();
  const auto home = agent_of(1), other = agent_of(2);
  set_option(kSnapshotKeepOption, "1x1s");
  std::vector<status::Snapshot> list;
  ASSERT_TRUE(eventually([&] { return (list = report(3).list).size() == 2 && list[1].number > 2; }));
  EXPECT_EQ(list[0].name, "auto");
  EXPECT_EQ(list[1].name, "auto" + snapshot_timestamp(list[1].created));
  EXPECT_EQ(status::Brick::from_wire(cluster_.brick(3).status()).clients->size(), 1U);
}

TEST_F(SnapshotControl, Schedule_AfterARestore_DeletesNothingUntilItsUndoHasGone) {
  ASSERT_EQ(take(kUndoSnapshotName), "");
  const auto home = agent_of(1);
  set_option(kSnapshotKeepOption, "1x1s");
  ASSERT_TRUE(eventually([&] { return report(1).list.size() >= 4; }));
  ASSERT_EQ(error_of(dht::delete_snapshot(*volume_, kUndoSnapshotName)), "");
  EXPECT_TRUE(eventually([&] { return report(1).list.size() == 1; }));
}

TEST_F(SnapshotControl, Schedule_SnapshotStaysInUse_DeletesItAfterTheLongestDelay) {
  const auto used = dht::take_snapshot(*volume_, {.name = "used", .is_scheduled = true}).value();
  const dht::ControlCalls calls(*volume_);
  const auto use = [&] {
    const wire::SnapshotReadBody query{.query = wire::SnapshotQuery::kList, .snapshot = used.number};
    calls.ask({3}, wire::Request(wire::Op::kSnapshotRead, query));
    return report(1).list;
  };
  use();
  constexpr int64_t kSparedMaxMs = 3'000;
  const auto home = agent_of(1, 600'000, kSparedMaxMs);
  const int64_t began_ms = boottime_ms();
  set_option(kSnapshotKeepOption, "1x1s");
  ASSERT_TRUE(eventually([&] { return use().at(0).number != used.number; }));
  EXPECT_GE(boottime_ms() - began_ms, kSparedMaxMs);
}

class SnapshotControlSlow : public SnapshotControl {
 protected:
  SnapshotControlSlow() : SnapshotControl({.bricks = 1}) {}
};

TEST_F(SnapshotControlSlow, FullList_RefusesUntilTheScheduleMakesRoom) {
  for (size_t count = 0; count < kSnapshotsMax; ++count) {
    const dht::NewSnapshot wanted{.name = std::to_string(count), .is_scheduled = count < 5};
    ASSERT_EQ(error_of(dht::take_snapshot(*volume_, wanted)), "");
  }
  EXPECT_THAT(take("more"), testing::HasSubstr("at most 256"));
  for (size_t count = 0; count < kSpareUndoSnapshots; ++count)
    ASSERT_EQ(take(kUndoSnapshotName + std::to_string(count)), "");
  EXPECT_THAT(take(kUndoSnapshotName), testing::HasSubstr("at most 256"));
  for (size_t count = 1; count < kSpareUndoSnapshots; ++count)
    ASSERT_EQ(error_of(dht::delete_snapshot(*volume_, kUndoSnapshotName + std::to_string(count))), "");

  // One snapshot of a restore is left, and the five scheduled ones give way to one.
  set_option(kSnapshotKeepOption, "1x2s");
  const auto agent = agent_of(1);
  EXPECT_TRUE(eventually([&] {
    const auto list = report(1).list;
    return list.size() == kSnapshotsMax - 3 && list.back().name.starts_with(kScheduledSnapshotName);
  }));
}

class SnapshotControlOfSetsFaultSlow : public SnapshotControl {
 protected:
  SnapshotControlOfSetsFaultSlow() : SnapshotControl({.bricks = 2, .replicas = Replicas::kThree}) {}
};

TEST_F(SnapshotControlOfSetsFaultSlow, PrimaryDiesBeforeAnyStep_TheSnapshotIsTaken) {
  for (const Step step : {Step::kPrepare, Step::kHold, Step::kOpen, Step::kSync, Step::kCommit}) {
    once_before(step, [this] { cluster_.kill(1); });
    EXPECT_EQ(take(std::to_string(static_cast<int>(step))), "");
    cluster_.restart(1);
  }
  const SnapshotList list = dht::list_snapshots(*volume_).value().list;
  ASSERT_EQ(list.snapshots.size(), 5U);
  EXPECT_FALSE(list.is_broken(list.snapshots[0].number));
}

}  // namespace
}  // namespace voldfs::test
