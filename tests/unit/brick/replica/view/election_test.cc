#include <gtest/gtest.h>

#include "brick/replica/view/acceptor.h"
#include "brick/replica/view/candidate.h"
#include "brick/replica/view/quorum.h"
#include "brick/replica/view/view_machine.h"

// The rules that keep an election safe when its pre-vote is outdated. A whole set seldom gets that far.
namespace voldfs::replica::views {
namespace {

constexpr Id kFirst{{1}}, kSecond{{2}}, kThird{{3}};

// kFirst leads three voters in term 5.
VoteRecord record_of_three() {
  VoteRecord record = founding_record(kFirst, kRootId, 5, kRootId);
  record.view->voters = record.view->in_sync = {kFirst, kSecond, kThird};
  return record;
}

TEST(ViewElection, Acceptor_PromisesOnlyWhenFree_AndEachTermOnce) {
  Acceptor acceptor(kThird, {}, record_of_three(), 0);
  acceptor.grant_lease(70000, 1000);
  acceptor.promise(6, kSecond, 3499);
  EXPECT_TRUE(acceptor.record().has_promised(5, kFirst));
  acceptor.promise(6, kSecond, 3500);
  acceptor.promise(6, kFirst, 9000);
  EXPECT_TRUE(acceptor.record().has_promised(6, kSecond));
  EXPECT_FALSE(acceptor.accept(*record_of_three().view, 9000));
}

TEST(ViewElection, Acceptor_ReportsAGrantOnlyOnceItsTermIsStored) {
  Acceptor acceptor(kThird, {}, record_of_three(), 0);
  View view = *record_of_three().view;
  view.term = 6;
  view.primary = kSecond;
  ASSERT_TRUE(acceptor.accept(view, 10));
  acceptor.grant_lease(70000, 10);
  EXPECT_EQ(acceptor.lease_end_ms(), 0) << "the old primary would take the grant for its own";
  acceptor.on_stored(acceptor.record(), 20);
  EXPECT_EQ(acceptor.lease_end_ms(), 72000);
}

TEST(ViewElection, Candidate_WinsOnlyByPromisesToItWithoutANewerView) {
  const auto outcome = [](uint64_t promised, const Id& to, uint64_t views_ahead) {
    Heartbeat reply;
    reply.report.stored = {promised, to, record_of_three().view};
    reply.report.stored.view->number += views_ahead;
    Replies replies;
    replies.put(kThird, reply);
    return Candidate(kSecond, 6, *record_of_three().view, Condition::kExact).count(replies, Condition::kExact);
  };
  EXPECT_EQ(outcome(5, kFirst, 0), Candidate::Outcome::kOpen);
  EXPECT_EQ(outcome(6, kSecond, 0), Candidate::Outcome::kWon);
  EXPECT_EQ(outcome(6, kFirst, 0), Candidate::Outcome::kLost);
  EXPECT_EQ(outcome(6, kSecond, 1), Candidate::Outcome::kLost);
}

TEST(ViewElection, OnlyReplicaInSync_ElectsItselfOnlyIfItIsAWriteQuorum) {
  const auto elects_itself = [](const std::vector<Id>& voters, const std::vector<Id>& old_voters) {
    View view;
    view.in_sync = {kFirst};
    view.voters = voters;
    view.old_voters = old_voters;
    return is_election_quorum(view, kFirst, [](const Id&) { return false; });
  };
  EXPECT_TRUE(elects_itself({kFirst, kSecond}, {}));
  EXPECT_TRUE(elects_itself({kFirst, kSecond}, {kFirst, kThird}));
  EXPECT_FALSE(elects_itself({kSecond, kThird}, {}));
  EXPECT_FALSE(elects_itself({kFirst, kSecond, kThird}, {}));
  EXPECT_FALSE(elects_itself({kFirst}, {kFirst, kSecond, kThird}));
}

}  // namespace
}  // namespace voldfs::replica::views
