#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "mgmt/member/backup.h"
#include "mgmt/state/added_weight.h"
#include "tests/unit/mgmt/state/cluster_state_fixture.h"
#include "tests/unit/mgmt/state/untyped_command.h"

namespace voldfs::mgmt {
namespace {

// Two peers, and the volume "vol" with the brick node0:/a.
class GrowthTest : public ClusterStateTest {
 protected:
  GrowthTest() {
    for (const Json& each : {init(), command("peer-add", {{"peer", peer(1)}}), create("vol", 0, "/a", 9)})
      expect_ok(state_.apply(each));
  }

  Json brick(unsigned node, const std::string& path) {
    return {{"id", id_of(70'000 + ++last_).uuid()},
            {"peer", id_of(1'000'000 + node).uuid()},
            {"path", path},
            {"weight", 7}};
  }
  Json grow(const std::string& op, Json fields) {
    fields.update({{"volume", "vol"}, {"volume_id", id_of(9).uuid()}, {"voters", {100, 101}}});
    return command(op, std::move(fields));
  }
  Json add(const std::vector<Json>& bricks) { return grow("volume-add-brick", {{"bricks", bricks}}); }
  Json weigh(size_t index, const Json& weight) {
    return grow("volume-set-weight", {{"weights", {{map().bricks.at(index).id.uuid(), weight}}}});
  }
  const dht::VolumeMap& map() const { return state_.volume("vol")->map; }

  void expect_no_change(const Json& refused, const std::string& word) {
    const std::string before = state_.public_text();
    expect_refused(propose(refused), word);
    EXPECT_EQ(state_.public_text(), before);
  }
};

TEST_F(GrowthTest, AddBrick_TwoBricks_AddOneLayoutAndKeepTheFirst) {
  const ClusterState before = state_;
  const Json adding = add({brick(0, "/b"), brick(1, "/a")});
  const Json result = state_.apply(adding);
  expect_ok(result);
  EXPECT_EQ(result.at("epoch"), 2);
  ASSERT_EQ(map().bricks.size(), 3U);
  ASSERT_EQ(map().layouts.size(), 2U);
  EXPECT_EQ(map().version, 2U);
  EXPECT_EQ(map().root_home, 1);
  EXPECT_EQ(map().bricks[1].port, map().bricks[0].port + 1);
  EXPECT_EQ(map().layouts[0].targets().size(), 1U);
  ASSERT_EQ(map().layouts[1].targets().size(), 3U);
  EXPECT_EQ(map().layouts[1].targets()[2].ordinal, 3);
  EXPECT_EQ(map().layouts[1].targets()[2].weight, 7U);
  const Json event = event_of(before, adding);
  EXPECT_EQ(event.at("type"), "volume.bricks-added");
  EXPECT_EQ(event.at("data").at("bricks"), Json::array({"node0:/b", "node1:/a"}));
}

TEST_F(GrowthTest, AddBrick_BadInput_ChangesNothing) {
  expect_ok(state_.apply(create("other", 1, "/other", 10)));
  expect_no_change(add({}), "No brick");
  expect_no_change(add({brick(1, "/b"), brick(0, "/a")}), "already part of volume vol");
  expect_no_change(add({brick(1, "/other")}), "already part of volume other");
  expect_no_change(add({brick(0, "/a/below")}), "are nested");
  expect_no_change(add({brick(1, "/b"), brick(1, "/b")}), "specified twice");
  expect_no_change(add({brick(5, "/b")}), "not in this cluster");
  expect_no_change(add({brick(1, "b")}), "absolute");
  expect_no_change(add(std::vector<Json>(kBricksPerVolumeMax, brick(1, "/b"))), "at most 1023 bricks");
  Json stale = add({brick(1, "/b")});
  stale["volume_id"] = id_of(10).uuid();
  expect_no_change(stale, "belongs to a different volume");
}

TEST_F(GrowthTest, SetWeight_EachChange_AddsALayout) {
  expect_ok(state_.apply(add({brick(1, "/b")})));
  const ClusterState before = state_;
  const Json weighing = weigh(0, 0);
  const Json result = state_.apply(weighing);
  EXPECT_EQ(result.at("epoch"), 3);
  EXPECT_EQ(map().layouts[1].targets()[0].weight, 100U);
  EXPECT_EQ(map().layouts[2].targets()[0].weight, 0U);
  EXPECT_EQ(event_of(before, weighing).at("data").at("weights"), Json({{"node0:/a", 0}}));
  EXPECT_TRUE(state_.apply(weigh(0, 0)).value("already", false));
  EXPECT_EQ(map().layouts.size(), 3U);
  expect_no_change(weigh(1, 0), "above 0");
  for (const Json& bad : {Json(-1), Json(1.5), Json("3"), Json(uint64_t{1} << 32U), Json(UINT64_MAX)})
    expect_no_change(weigh(1, bad), "whole number");
  expect_no_change(grow("volume-set-weight", {{"weights", {{"nonsense", 1}}}}), "no such brick");
  expect_ok(state_.apply(weigh(1, UINT32_MAX)));
}

TEST_F(GrowthTest, Layouts_BeyondTheLimitsOfAMap_AreRefused) {
  const auto fill_with = [this](uint32_t layouts) {
    auto volume = std::make_shared<Volume>(*state_.volume("vol"));
    const dht::Layout last = volume->map.newest_layout();
    for (uint32_t epoch = last.epoch() + 1; epoch <= layouts; ++epoch)
      volume->map.layouts.emplace_back(epoch, last.rule(), last.targets());
    state_.volumes["vol"] = volume;
  };
  expect_ok(state_.apply(add({brick(1, "/b"), brick(1, "/c"), brick(1, "/d")})));
  fill_with(2'200);
  expect_no_change(add({brick(1, "/e")}), "would become too large");
  expect_no_change(weigh(0, 1), "would become too large");
  fill_with(kLayoutsPerVolumeMax);
  expect_no_change(weigh(0, 1), "4096 layouts");
}

TEST_F(GrowthTest, Log_ReplayedOrRepeated_GivesTheSameState) {
  auto replayed = ClusterState::restore(state_.snapshot());
  ASSERT_TRUE(replayed);
  const Json adding = add({brick(1, "/b")});
  for (const Json& entry : {adding, adding, weigh(0, 3), add({brick(1, "/b")})}) {
    EXPECT_EQ(state_.apply(entry), replayed->apply(Json::parse(entry.dump())));
    replayed = ClusterState::restore(replayed->snapshot());
    ASSERT_TRUE(replayed);
  }
  EXPECT_EQ(state_, *replayed);
  EXPECT_EQ(map().bricks.size(), 2U);
  EXPECT_EQ(map().layouts.size(), 3U);
}

TEST_F(GrowthTest, OlderNode_JoinsBeforeTheCommit_TheCommandIsRefused) {
  const Json adding = add({brick(1, "/b")});
  expect_ok(state_.apply(command("peer-add", {{"peer", peer(2)}})));
  expect_no_change(adding, "node2 joined the cluster in the meantime");
  EXPECT_FALSE(state_.to_json().contains("commands_format")) << "an older release computes the same state";
}

TEST_F(GrowthTest, OlderNode_AfterGrowth_IsNeverAdmitted) {
  const Json backup = state_.to_json();
  expect_ok(state_.apply(add({brick(1, "/b")})));
  expect_ok(state_.apply(command("cluster-replace", {{"state", backup}})));  // the entry is still in the log
  expect_no_change(command("peer-add", {{"peer", peer(2)}}), "runs an older release");
  Json successor = peer(1);
  successor["voter"] = 555;
  expect_no_change(command("peer-takeover", {{"peer", successor}, {"commands_format", 2}}), "runs an older release");
  expect_ok(state_.apply(command("peer-add", {{"peer", peer(2)}, {"commands_format", kCommandsFormat}})));
}

TEST_F(GrowthTest, OlderBackup_GetsTheBricksAndLayoutsOfTheGrownMap) {
  ClusterState backup = state_;
  expect_ok(state_.apply(add({brick(1, "/b")})));
  expect_ok(state_.apply(weigh(0, 3)));
  ClusterState alone = backup;
  ASSERT_TRUE(keep_growth(backup, map(), state_));
  EXPECT_EQ(backup.volume("vol")->map.to_json(), map().to_json());
  EXPECT_EQ(backup.volume("vol")->owners, state_.volume("vol")->owners);
  EXPECT_TRUE(backup.volume("vol")->ready.empty());
  ASSERT_TRUE(keep_growth(alone, map(), ClusterState()));
  EXPECT_EQ(alone.volume("vol")->owners, state_.volume("vol")->owners);
  EXPECT_TRUE(alone.volume("vol")->ready.contains(map().bricks[1].id));
}

TEST_F(GrowthTest, OlderBackup_HasAnotherBrickOnTheAddedOnesPort_IsRefused) {
  expect_ok(state_.apply(create("other", 1, "/other", 10)));
  ClusterState backup = state_;
  expect_ok(state_.apply(command("volume-delete", {{"volume", "other"}})));
  expect_ok(state_.apply(add({brick(1, "/b")})));
  const auto kept = keep_growth(backup, map(), state_);
  ASSERT_FALSE(kept);
  EXPECT_NE(kept.error().find("whose port belongs to volume other"), std::string::npos) << kept.error();
}

TEST_F(GrowthTest, AddedWeight_IsScaledToTheWeightsThatAreThere) {
  expect_ok(state_.apply(add({brick(1, "/b"), brick(1, "/c")})));
  expect_ok(state_.apply(weigh(1, 300)));
  expect_ok(state_.apply(weigh(2, 0)));
  const Id first = map().bricks[0].id, second = map().bricks[1].id, drained = map().bricks[2].id;
  EXPECT_EQ(added_weight(map(), {{first, 1000}, {second, 3000}, {drained, 9000}}, 2000), 200U);
  EXPECT_EQ(added_weight(map(), {{second, 1000}}, 2000), 600U);
  EXPECT_EQ(added_weight(map(), {}, 2000), 200U);
  EXPECT_EQ(added_weight(map(), {{first, 1'000'000}}, 1), 1U);
  EXPECT_EQ(added_weight(map(), {{first, 1}}, UINT64_MAX), UINT32_MAX);
}

}  // namespace
}  // namespace voldfs::mgmt
