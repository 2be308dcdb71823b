#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/replicas/heal_report.h"
#include "tools/ctl/cluster/replicas/ok_to_stop.h"
#include "tools/ctl/cluster/status/status_verb.h"

namespace voldfs::ctl {
namespace {

using testing::HasSubstr;

// A healthy set with one replica on each of the named nodes. The first is the primary.
class ReportedSet {
 public:
  ReportedSet(const std::vector<std::string>& nodes, int min_in_sync) {
    for (const std::string& node : nodes) {
      ids_.push_back(Id::random().uuid());
      brick_["replicas"].push_back({{"id", ids_.back()}, {"node", node}, {"path", "/b"}});
    }
    const Json view = {{"term", 2}, {"in_sync", ids_}, {"voters", ids_}, {"min_in_sync", min_in_sync}};
    for (const std::string& id : ids_) {
      bricks_[id] = {{"online", true}, {"replica", {{"id", id}, {"view", view}}}};
      if (id != ids_[0]) status(0)["peers"].push_back({{"id", id}, {"state", "in-sync"}, {"reachable", true}});
    }
    status(0).update({{"role", "primary"}, {"serves", true}, {"settled", true}});
  }

  Json& status(size_t index) { return bricks_[ids_[index]]["replica"]; }
  Json& brick(size_t index) { return bricks_[ids_[index]]; }
  Json& peer(size_t index) { return status(0)["peers"][index - 1]; }
  void kill(size_t index) { bricks_[ids_[index]] = {{"online", false}}; }
  std::string needs(const std::string& node) const { return why_node_is_needed(brick_, bricks_, node); }
  std::vector<HealSet> report() const { return heal_report({{"bricks", Json::array({brick_})}}, bricks_); }
  std::string role(size_t index) const { return role_text(brick_, brick_["replicas"][index], bricks_); }
  std::string screen() const {
    Reading reading;
    reading.quorum = true;
    reading.state["volumes"]["vol"] = {{"started", true}, {"map", {{"bricks", Json::array({brick_})}}}};
    reading.status = {{bricks_.get<status::Bricks>()}};
    return cluster_status_text(summarize(reading, {}));
  }

 private:
  std::vector<std::string> ids_;
  Json brick_ = {{"ordinal", 1}}, bricks_;
};

TEST(OkToStop, HealthySet_NeedsOnlyANodeWithTwoReplicas) {
  EXPECT_EQ(ReportedSet({"a", "b", "c"}, 2).needs("a"), "");
  EXPECT_EQ(ReportedSet({"a", "b"}, 1).needs("a"), "");
  EXPECT_THAT(ReportedSet({"a", "b", "b"}, 1).needs("b"), HasSubstr("1 of its 3 votes"));
}

TEST(OkToStop, ReplicaThatHealsOrHasJustDied_DoesNotCount) {
  ReportedSet healing({"a", "b", "c"}, 2), dead = healing;
  healing.peer(2)["state"] = "healing";
  dead.kill(2);
  for (const ReportedSet& set : {healing, dead}) {
    EXPECT_THAT(set.needs("b"), HasSubstr("1 of its copies in sync, and needs 2"));
    EXPECT_EQ(set.needs("c"), "");
  }
}

TEST(OkToStop, SetWithoutAPrimary_NeedsAllThatRun) {
  ReportedSet set({"a", "b", "c"}, 2);
  set.kill(0);
  EXPECT_THAT(set.needs("b"), HasSubstr("is down, and may need this node"));
  EXPECT_EQ(set.needs("a"), "");
}

TEST(HealReport, ReplicaThatHasJustDied_IsNotInSync) {
  ReportedSet set({"a", "b", "c"}, 2);
  set.kill(2);
  EXPECT_EQ(set.role(1), "in sync");
  EXPECT_EQ(set.role(2), "away");
  EXPECT_THAT(heal_info_text(set.report()), HasSubstr("degraded; 2 of 3 copies in sync"));
  EXPECT_THAT(set.screen(), HasSubstr("Volume vol is degraded. These bricks are offline or do not respond: c:/b."));
}

TEST(ClusterStatus, RunningWork_ShowsItsProgress_AndOnlyAHealNeedsAttention) {
  ReportedSet set({"a", "b", "c"}, 2);
  set.status(0)["verification"] = {{"running", true}, {"inodes", 5}, {"bytes", 2048}};
  EXPECT_THAT(set.screen(), HasSubstr("vol: verification on a:/b: 5 inodes and 2.0KB compared\n\nAll is well."));
  set.status(0)["settled"] = false;
  set.peer(1).update({{"state", "healing"}, {"items_pending", 7}, {"heal", {{"items_done", 30}}}});
  EXPECT_THAT(set.screen(), HasSubstr("vol: heal on b:/b: 30 items done, about 7 left"));
  EXPECT_THAT(set.screen(), HasSubstr("warning  Volume vol is degraded."));
}

TEST(ClusterStatus, Jobs_AreListedOnce_WithTheirTimeLeft) {
  ReportedSet set({"a", "b", "c"}, 2);
  set.status(0)["verification"] = {{"running", true}, {"inodes", 5}, {"bytes", 2048}};
  set.brick(0)["unclean"] = true;
  EXPECT_THAT(set.screen(), HasSubstr("  vol: scrub on a:/b: pending\n"));
  set.brick(0)["jobs"] = Json::parse(R"([{"kind": "scrub", "done": 0.425, "seconds_left": 3725},
      {"kind": "rebalance", "done": 0.5}, {"kind": "verification", "done": 1, "seconds_left": 2},
      {"kind": "of-a-newer-release", "done": -7, "seconds_left": null}])");
  EXPECT_THAT(set.screen(), HasSubstr("Running:\n"
                                      "  vol: verification on a:/b: 5 inodes and 2.0KB compared; 99%, 0:00:02 left\n"
                                      "  vol: scrub on a:/b: 42%, 1:02:05 left\n"
                                      "  vol: of-a-newer-release on a:/b: 0%\n\n"));
}

TEST(ClusterStatus, TwoHeals_EachGetsItsOwnJob) {
  ReportedSet set({"a", "b", "c"}, 2);
  set.peer(1).update({{"state", "healing"}, {"items_pending", 1}, {"heal", {{"items_done", 3}, {"items_left", 1}}}});
  set.peer(2).update({{"state", "healing"}, {"items_pending", 3}, {"heal", {{"items_done", 1}, {"items_left", 3}}}});
  set.brick(0)["jobs"] = Json::parse(R"([{"kind": "heal", "done": 0.25}, {"kind": "heal", "done": 0.75}])");
  EXPECT_THAT(set.screen(), HasSubstr("Running:\n  vol: heal on b:/b: 3 items done, about 1 left, 0Bytes sent; 75%\n"
                                      "  vol: heal on c:/b: 1 items done, about 3 left, 0Bytes sent; 25%\n\n"));
}

TEST(ClusterStatus, ProvisionalReplicaThatWaitsForADeadServer_IsNoRunningHeal) {
  ReportedSet set({"a", "b", "c"}, 2);
  set.peer(1).update({{"provisional", true}, {"heal", {{"items_done", 9}}}});
  set.kill(2);
  EXPECT_THAT(set.screen(), testing::Not(HasSubstr("Running:")));
  EXPECT_THAT(set.screen(), HasSubstr("Volume vol is degraded. These bricks are offline or do not respond: c:/b."));
}

TEST(HealReport, ProvisionalReplica_IsInSync_AndExplained) {
  ReportedSet set({"a", "b", "c"}, 2);
  set.status(0)["settled"] = false;
  set.peer(1)["provisional"] = true;
  EXPECT_EQ(set.role(1), "in sync, being compared after a blackout");
  const std::string text = heal_info_text(set.report());
  EXPECT_THAT(text, HasSubstr("degraded; 3 of 3 copies in sync"));
  EXPECT_THAT(text, HasSubstr("in-sync, provisional"));
  EXPECT_THAT(text, HasSubstr("a heal will check the rest."));
}

TEST(HealReport, RunningHeal_ShowsItsProgressOrItsError) {
  ReportedSet set({"a", "b"}, 1);
  EXPECT_EQ(set.report()[0].state, Health::kHealthy);
  set.status(0)["settled"] = false;
  set.peer(1).update({{"state", "healing"}, {"items_pending", 7}, {"heal", {{"round", 2}, {"items_done", 30}}}});
  EXPECT_EQ(*set.report()[0].items_pending, 7U);
  EXPECT_THAT(heal_info_text(set.report()), HasSubstr("degraded; 1 of 2 copies in sync"));
  EXPECT_THAT(heal_info_text(set.report()), HasSubstr("round 2: 30 items"));
  set.peer(1)["heal"]["error"] = "No space.";
  EXPECT_THAT(heal_info_text(set.report()), HasSubstr("failed: No space."));
}

TEST(HealReport, DeposedPrimary_GivesNoBacklogButKeepsItsVerification) {
  ReportedSet set({"a", "b", "c"}, 2);
  set.status(1)["view"]["term"] = 3;
  set.status(0)["verification"] = {{"finished_at", 1}, {"differences", Json::array({{{"path", "/x\033[2J"}}})}};
  EXPECT_EQ(set.report()[0].state, Health::kDown);
  EXPECT_FALSE(set.report()[0].items_pending.has_value());
  EXPECT_THAT(heal_info_text(set.report()), HasSubstr("no copy has a majority; not repaired"));
  EXPECT_THAT(heal_info_text(set.report()), testing::Not(HasSubstr("\033[2J")));
}

}  // namespace
}  // namespace voldfs::ctl
