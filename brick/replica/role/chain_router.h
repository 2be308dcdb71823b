#pragma once

#include "brick/replica/role/chain_planner.h"
#include "brick/replica/role/member_table.h"

namespace voldfs::replica {

// Routes the primary's stream either directly to both secondaries, or through one secondary to the other
// (docs/design/replication.md, "The chain"). It gives measurements to the ChainPlanner, which makes the decision, and
// passes that decision on to the CommitTracker.
//
// In a chain, a slow middle replica makes the tail late too, and nothing measures the link between the two. The router
// therefore ends the chain at the first sign that a secondary is slow.
//
// This class has no lock of its own. Its owner, the Membership, calls it only while it holds its lock.
class ChainRouter {
 public:
  // Both arguments must outlive this object.
  ChainRouter(Term& term, const MemberTable& table) : term_(term), table_(table) {}

  // Call this about every kRoleTickMs. If `may_act` is false, the stream goes directly to each secondary.
  void update(const SetGoal& goal, bool may_act);

 private:
  Term& term_;
  const MemberTable& table_;
  ChainPlanner planner_;
};

}  // namespace voldfs::replica
