#pragma once

#include <optional>
#include <span>
#include <vector>

#include "brick/replica/role/member_table.h"
#include "brick/replica/role/update_conflict.h"

namespace voldfs::replica {

// Describes a conflict that the primary has lost. Secondaries have refused an update, and the primary's copy counts as
// the damaged one.
struct LostConflict {
  Id successor;             // The voter id of a secondary that has refused the update.
  std::vector<Item> items;  // The parts of the files that the update touches, which this replica must repair.
};

// Handles the case that secondaries refuse a replicated update. The handler runs in the primary. A secondary refuses an
// update that does not fit its copy, for example because a name leads to a different inode there
// (docs/design/damage.md, "A refused update").
//
// Either side may be the damaged one, and a heal would overwrite the secondary's copy with the primary's. A secondary
// is healed only after it has left the view's in-sync list, so the handler keeps the refusing secondaries on that list
// until the conflict is decided.
//
// settle() gets the decision from resolve_conflict(). The primary loses if a refusal comes with proof, or if more
// replicas have refused the update than have applied it. The handler then cuts the stream, so that no further update is
// replicated, and asks the primary to step down. If the secondaries lose, they leave the list and are healed.
//
// This class has no lock of its own. Its owner, the Membership, calls it only while it holds its lock.
class ConflictHandler {
 public:
  explicit ConflictHandler(Term& term) : term_(term) {}

  // Call this before each view is planned. `facts` is the input of plan_view(). For each refusing secondary whose
  // conflict is undecided, the call changes the health in `facts` to kPending (catching up), which keeps that secondary
  // on the in-sync list. Returns false if the primary has lost, in which case no view may be proposed. Returns true
  // otherwise, even while a conflict is undecided.
  bool settle(std::span<const MemberState> states, SetFacts& facts);
  // Returns the conflict that the primary has lost, or no value if it has lost none.
  const std::optional<LostConflict>& lost_conflict() const { return lost_conflict_; }

 private:
  Term& term_;
  std::optional<LostConflict> lost_conflict_;
};

}  // namespace voldfs::replica
