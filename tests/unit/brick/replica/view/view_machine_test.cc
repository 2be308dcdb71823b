#include "brick/replica/view/view_machine.h"

#include <gtest/gtest.h>

#include "tests/unit/brick/replica/view/simulated_set.h"

// All times are simulated. A message takes 1 ms and a sync 2 ms.
namespace voldfs::replica::views {
namespace {

constexpr int kNobody = SimulatedSet::kNobody;
constexpr int64_t kAtOnceMs = 25;
constexpr int64_t kFailoverMs = 2900;

// A set that node 0 has led for a while.
struct LedSet : SimulatedSet {
  explicit LedSet(int size = 3, const std::vector<int>& voters = {0, 1, 2}, const std::vector<int>& in_sync = {0, 1, 2})
      : SimulatedSet(size, voters, in_sync) {
    start_all();
    EXPECT_TRUE(leads_within(0, 300));
    EXPECT_TRUE(stays(0, 3000));
  }

  View led(int node) const { return leader(node)->committed().value(); }
  bool commits_within(int node, int64_t duration_ms) {
    return run_until(duration_ms, [&] { return leader(node) != nullptr && !leader(node)->is_proposing(); });
  }
  bool begin_change(std::vector<Id> View::*list, const std::vector<int>& nodes) {
    View next = led(0);
    next.*list = simulated_ids(nodes);
    return propose(0, next);
  }
  bool change(std::vector<Id> View::*list, const std::vector<int>& nodes) {
    return begin_change(list, nodes) && commits_within(0, kAtOnceMs);
  }
};

TEST(ViewMachine, OneVoter_LeadsAtOnce_AlsoAfterAPowerLoss) {
  SimulatedSet set(1, {0}, {0});
  set.start(0);
  ASSERT_TRUE(set.leads_within(0, kAtOnceMs));
  EXPECT_FALSE(set[0].disk.view->owes_scrub);
  set.end(0, Condition::kLostCache);
  set.start(0);
  ASSERT_TRUE(set.leads_within(0, kAtOnceMs));
  EXPECT_TRUE(set[0].disk.view->owes_scrub);
}

TEST(ViewMachine, AllStartTogether_TheFirstOfTheMapLeadsAtOnce) {
  SimulatedSet set(3, {0, 1, 2}, {0, 1, 2});
  for (const int node : {2, 1, 0}) set.start(node);
  EXPECT_TRUE(set.leads_within(0, kAtOnceMs));
}

TEST(ViewMachine, AllWereKilled_AReplicaModifiedOutOfBandLoses_AtAnyPosition) {
  for (const uint64_t index : {7, 8}) {
    SimulatedSet set(3, {0, 1, 2}, {0, 1, 2});
    set[0].tree = {Condition::kInexact, {1, index}, true};
    set[1].tree = set[2].tree = {Condition::kInexact, {1, 7}};
    set.start_all();
    EXPECT_TRUE(set.leads_within(1, kAtOnceMs)) << index;
  }
}

TEST(ViewMachine, PrimaryDies_TheHighestExactPositionWins_AndKeepsTheView) {
  LedSet set;
  View expected = set.led(0);
  set[2].tree.position.index = 7;
  set.end(0);
  EXPECT_TRUE(set.stays(kNobody, 2200));
  ASSERT_TRUE(set.leads_within(2, kFailoverMs - 2200));
  ++expected.term;
  ++expected.number;
  expected.primary = simulated_id(2);
  EXPECT_EQ(set.led(2), expected);
}

TEST(ViewMachine, PrimaryRestarts_AnExactReplicaLeadsAtOnce) {
  LedSet set;
  set[0].tree.position.index = 7;
  set.end(0);
  set.start(0);
  EXPECT_TRUE(set.leads_within(1, kAtOnceMs));
}

TEST(ViewMachine, Resignation_TheSuccessorLeadsAtOnce_ThoughItIsNotTheBest) {
  LedSet set;
  set[2].tree.condition = Condition::kInexact;
  set.resign(0, 2);
  EXPECT_FALSE(set.has_lease(0));
  ASSERT_TRUE(set.leads_within(2, kAtOnceMs));
  EXPECT_TRUE(set.stays(2, 6000));
  set.resign(2, kNobody);
  EXPECT_TRUE(set.leads_within(0, kAtOnceMs));
}

TEST(ViewMachine, Resignation_SuccessorIsDeadOrHasLostItsCache_AnotherLeads) {
  for (const bool is_dead : {false, true}) {
    LedSet set;
    set[0].tree.condition = Condition::kUnusable;
    set[2].tree.condition = Condition::kLostCache;
    if (is_dead) set.end(2);
    set.resign(0, 2);
    EXPECT_TRUE(set.leads_within(1, 350));
  }
}

TEST(ViewMachine, Witness_ElectsTheSecondary_OnlyIfThatIsInSync) {
  for (const bool is_removed : {false, true}) {
    LedSet set(3, {0, 1, 2}, {0, 1});
    set.isolate(1);
    ASSERT_TRUE(!is_removed || set.change(&View::in_sync, {0}));
    set.end(0);
    set.network().cuts.clear();
    EXPECT_EQ(set.leads_within(1, 10000), !is_removed);
  }
}

TEST(ViewMachine, LostCache_Waits30SecondsFromItsQuorum_ThenChangesTheBootId) {
  LedSet set(3, {0, 1, 2}, {0, 1});
  const Id boot = set.led(0).boot;
  for (const int node : {0, 1, 2}) set.end(node, Condition::kLostCache);
  set.start(0);
  set.run(40000);
  set.start(2);
  EXPECT_TRUE(set.stays(kNobody, 30000));
  ASSERT_TRUE(set.leads_within(0, 500));
  EXPECT_NE(set.led(0).boot, boot);
  EXPECT_TRUE(set.led(0).owes_scrub);
}

TEST(ViewMachine, LostCache_TheOtherReturns_EndsTheWait) {
  for (const Condition other : {Condition::kInexact, Condition::kLostCache}) {
    LedSet set(3, {0, 1, 2}, {0, 1});
    const Id boot = set.led(0).boot;
    set.end(0, Condition::kLostCache);
    set.end(1, other);
    set.start(0);
    set.run(20000);
    set.start(1);
    const int winner = other == Condition::kInexact ? 1 : 0;
    ASSERT_TRUE(set.leads_within(winner, 300));
    EXPECT_EQ(set.led(winner).boot == boot, winner == 1);
  }
}

TEST(ViewMachine, LostCache_AReachableReplicaHasItAllButCannotStand_NeverLeads) {
  LedSet set(3, {0, 1, 2}, {0, 1});
  set[1].do_writes_fail = true;
  set.end(0, Condition::kLostCache);
  set.start(0);
  EXPECT_TRUE(set.stays(kNobody, 40000));
  set[1].do_writes_fail = false;
  EXPECT_TRUE(set.leads_within(1, 500));
}

TEST(ViewMachine, CacheIsLostDuringTheElection_TheViewOrElectedAsShowsIt) {
  for (const bool has_won : {false, true}) {
    SimulatedSet set(1, {0}, {0});
    set.start(0);
    ASSERT_TRUE(set.run_until(kAtOnceMs, [&] { return (set.leader(0) != nullptr) == has_won; }));
    set[0].tree.condition = Condition::kLostCache;
    ASSERT_TRUE(set.leads_within(0, kAtOnceMs));
    EXPECT_EQ(set[0].disk.view->owes_scrub, !has_won);
    EXPECT_EQ(set.leader(0)->elected_as(), has_won ? Condition::kExact : Condition::kLostCache);
  }
}

TEST(ViewMachine, SecondaryIsCutOffAndReturns_DisturbsNobody) {
  LedSet set;
  const uint64_t term = set.led(0).term;
  set.isolate(1);
  EXPECT_TRUE(set.stays(0, 6000));
  set.network().cuts = {{0, 1}, {1, 0}};
  EXPECT_TRUE(set.stays(0, 6000));
  set.network().cuts.clear();
  EXPECT_TRUE(set.stays(0, 3000));
  EXPECT_EQ(set[1].disk.promised, term);
}

TEST(ViewMachine, VoterRestarts_HonoursTheLeaseThatItHasForgotten) {
  LedSet set;
  set.network().cuts = {{0, 1}, {1, 0}};
  set.run(5000);
  set.isolate(0);
  set.end(2);
  set.start(2);
  EXPECT_FALSE(set.leads_within(1, 2500));
  EXPECT_TRUE(set.leads_within(1, 400));
}

TEST(ViewMachine, PrimaryIsHeardButHearsNobody_IsReplaced) {
  LedSet set;
  set.network().cuts = {{1, 0}, {2, 0}};
  EXPECT_TRUE(set.leads_within(1, 2000 + kFailoverMs));
  EXPECT_TRUE(set.stays(1, 6000));
}

TEST(ViewMachine, PrimaryHearsButIsNotHeard_IsReplacedAndStepsDown) {
  LedSet set;
  set.network().cuts = {{0, 1}, {0, 2}};
  EXPECT_TRUE(set.leads_within(1, kFailoverMs));
  EXPECT_EQ(set.leader(0), nullptr);
}

TEST(ViewMachine, BestCandidateReachesNoQuorum_TheNextLeads) {
  LedSet set(4, {0, 1, 2, 3}, {0, 1, 2});
  set.network().cuts = {{1, 3}};
  set.end(0);
  EXPECT_TRUE(set.leads_within(2, kFailoverMs));
}

TEST(ViewMachine, FrozenPrimary_WakesWithoutALease) {
  LedSet set;
  set[0].is_frozen = true;
  ASSERT_TRUE(set.leads_within(1, kFailoverMs));
  set.thaw(0);
  EXPECT_EQ(set.leader(0), nullptr);
  EXPECT_TRUE(set.stays(1, 6000));
}

TEST(ViewMachine, QuorumIsLostAndReturns_TheTermGoesOn) {
  LedSet set;
  const View view = set.led(0);
  set.end(1);
  set.end(2);
  set.run(2000);
  EXPECT_TRUE(set.stays(kNobody, 6000));
  set.start(1);
  ASSERT_TRUE(set.leads_within(0, 300));
  EXPECT_EQ(set.led(0), view);
}

TEST(ViewMachine, TwoVoters_SecondaryDies_ThePrimaryRemovesItAndRestartsAlone) {
  LedSet set(2, {0, 1}, {0, 1});
  set.end(1);
  EXPECT_TRUE(set.stays(0, 6000));
  ASSERT_TRUE(set.change(&View::in_sync, {0}));
  set.end(0);
  set.start(1);
  EXPECT_TRUE(set.stays(kNobody, 10000));
  set.end(1);
  set.start(0);
  EXPECT_TRUE(set.leads_within(0, kAtOnceMs));
}

TEST(ViewMachine, TwoVoters_BothInSync_NeitherLeadsAlone) {
  LedSet set(2, {0, 1}, {0, 1});
  set.isolate(0);
  set.end(0);
  set.start(0);
  EXPECT_TRUE(set.stays(kNobody, 40000));
  set.network().cuts.clear();
  EXPECT_TRUE(set.run_until(600, [&] { return set.primary() != kNobody; }));
}

TEST(ViewMachine, TwoVoters_StoppingPrimaryHandsOver_AndCannotLeadAloneAfterwards) {
  LedSet set(2, {0, 1}, {0, 1});
  set[0].tree.condition = Condition::kUnusable;
  set.resign(0, 1);
  ASSERT_TRUE(set.leads_within(1, kAtOnceMs));
  set.end(0);
  set.isolate(0);
  set[0].tree.condition = Condition::kExact;
  set.start(0);
  EXPECT_TRUE(set.stays(1, 10000));
}

TEST(ViewMachine, VotersChange_BetweenAnyLists_WithoutAGapInTheLease) {
  const std::vector<std::vector<int>> lists{{0}, {0, 1}, {0, 3}, {0, 1, 2}, {1, 2, 3}, {0, 1, 2, 3}};
  LedSet set(4, {0}, {0});
  for (const auto& from : lists) {
    for (const auto& to : lists) {
      ASSERT_TRUE(set.change(&View::voters, from));
      const uint64_t number = set.led(0).number;
      ASSERT_TRUE(set.begin_change(&View::voters, to));
      ASSERT_TRUE(set.stays(0, kAtOnceMs));
      EXPECT_EQ(set.led(0).voters, simulated_ids(to));
      EXPECT_TRUE(set.led(0).old_voters.empty());
      EXPECT_EQ(set.led(0).number, number + (from == to ? 1 : 2));
    }
  }
}

TEST(ViewMachine, VotersGrowFromOne_NeedsTheNewOnes_AndEndsTheEndlessLease) {
  LedSet set(3, {0}, {0, 1, 2});
  set.isolate(0);
  EXPECT_FALSE(set.change(&View::voters, {0, 1, 2}));
  EXPECT_TRUE(set.stays(0, 6000));
  set.network().cuts.clear();
  ASSERT_TRUE(set.commits_within(0, 300));
  set.isolate(0);
  EXPECT_TRUE(set.leads_within(1, kFailoverMs));
}

TEST(ViewMachine, PrimaryDiesInAVoterChange_ItsSuccessorCompletesIt) {
  LedSet set(4);
  ASSERT_TRUE(set.begin_change(&View::voters, {0, 1, 3}));
  ASSERT_TRUE(set.run_until(kAtOnceMs, [&] { return !set[1].disk.view->old_voters.empty(); }));
  set.end(0);
  set.end(2);
  EXPECT_TRUE(set.stays(kNobody, 6000)) << "the old voters have no majority";
  set.start(2);
  ASSERT_TRUE(set.commits_within(1, kFailoverMs));
  EXPECT_EQ(set.led(1).voters, simulated_ids({0, 1, 3}));
  EXPECT_TRUE(set.led(1).old_voters.empty());
}

TEST(ViewMachine, Propose_MalformedOutdatedOrOverlapping_IsRefused) {
  LedSet set;
  const View old = set.led(0);
  EXPECT_FALSE(set.propose(1, old));
  EXPECT_FALSE(set.begin_change(&View::in_sync, {1, 2}));
  EXPECT_FALSE(set.begin_change(&View::voters, {}));
  EXPECT_FALSE(set.begin_change(&View::voters, {0, 0, 1}));
  ASSERT_TRUE(set.begin_change(&View::in_sync, {0, 1}));
  EXPECT_FALSE(set.begin_change(&View::in_sync, {0, 2}));
  ASSERT_TRUE(set.commits_within(0, kAtOnceMs));
  EXPECT_FALSE(set.propose(0, old));
}

TEST(ViewMachine, SyncsOutlastTheTimeout_LeaseHoldsAndElectionsEnd) {
  LedSet set;
  for (const int node : {0, 1, 2}) set[node].sync_ms = 4000;
  ASSERT_TRUE(set.begin_change(&View::in_sync, {0, 1}));
  EXPECT_TRUE(set.stays(0, 8000));
  EXPECT_TRUE(set.leader(0)->is_proposing());
  ASSERT_TRUE(set.commits_within(0, kAtOnceMs));
  set.end(0);
  EXPECT_TRUE(set.leads_within(1, kFailoverMs + 16000));
}

TEST(ViewMachine, BestCandidatesViewFileFailsOrHangs_TheNextLeads) {
  for (const bool hangs : {false, true}) {
    LedSet set;
    set[0].do_writes_fail = !hangs;
    set[0].sync_ms = 1'000'000;
    set.resign(0, kNobody);
    EXPECT_TRUE(set.leads_within(1, hangs ? 10100 : 300));
    EXPECT_TRUE(set.stays(1, 6000));
  }
}

TEST(ViewMachine, VotersViewFileFails_ItGrantsLeasesButCountsForNoView) {
  LedSet set;
  set.end(1);
  set[2].do_writes_fail = true;
  ASSERT_TRUE(set.begin_change(&View::in_sync, {0, 2}));
  EXPECT_TRUE(set.stays(0, 6000));
  EXPECT_TRUE(set.leader(0)->is_proposing());
  set[2].do_writes_fail = false;
  EXPECT_TRUE(set.commits_within(0, 300));
}

TEST(ViewMachine, ForcedPromotion_LeadsAlone_AndFencesThoseWhoHearOfIt) {
  LedSet set(4);
  ASSERT_TRUE(set.change(&View::in_sync, {0, 1}));
  const View old = set.led(0);
  EXPECT_FALSE(set.force_promote(3)) << "it has no files";
  for (const int node : {0, 1, 3}) set.end(node);
  ASSERT_TRUE(set.force_promote(2));
  ASSERT_TRUE(set.leads_within(2, kAtOnceMs));
  EXPECT_EQ(set.led(2).generation(), 1U);
  EXPECT_EQ(set.led(2).voters, simulated_ids({2}));
  EXPECT_NE(set.led(2).boot, old.boot);

  set[3].disk = {};
  set.start(3);
  set.run(300);
  set.start_all();
  EXPECT_TRUE(set.stays(2, 3000));
  EXPECT_EQ(set[0].disk.view, old);
  EXPECT_NE(set[0].disk.promised, set.led(2).term) << "it could be healed";
  EXPECT_EQ(set[3].disk.view, set.led(2));
  EXPECT_EQ(set[2].machine->replies().all().size(), 1U);

  for (const int node : {0, 1, 2, 3}) set.end(node);
  for (const int node : {0, 1}) set.start(node);
  EXPECT_TRUE(set.stays(kNobody, 6000));
  ASSERT_TRUE(set.force_promote(0));
  ASSERT_TRUE(set.leads_within(0, kAtOnceMs));
  EXPECT_EQ(set.led(0).generation(), 2U);
}

TEST(ViewMachine, ReplicaOfAnotherLineageOrPromotion_IsIgnored) {
  for (Id View::*field : {&View::lineage, &View::founder}) {
    SimulatedSet set(3, {0, 1, 2}, {0, 1, 2});
    (*set[2].disk.view).*field = simulated_id(50);
    const VoteRecord foreign = set[2].disk;
    set.start_all();
    ASSERT_TRUE(set.leads_within(0, 600));
    EXPECT_TRUE(set.stays(0, 6000));
    EXPECT_EQ(set[2].disk, foreign);
    EXPECT_EQ(set[0].machine->replies().find(simulated_id(2)), nullptr);
  }
}

}  // namespace
}  // namespace voldfs::replica::views
