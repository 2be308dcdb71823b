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
  Id successor;             // One of the secondaries that have refused the update.
  std::vector<Item> items;  // The items of that update, which must be repaired on this replica.
};

// Acts on the primary when secondaries refuse a replicated update because it does not fit their copies, for example
// because a name leads to a different inode there (docs/design/damage.md, "A refused update").
//
// Either side may be the damaged one, and a heal would overwrite the secondary's copy with the primary's. The handler
// therefore keeps the refusing secondaries in sync, where they are not healed, until resolve_conflict() has decided
// against them. If the decision goes against the primary, the handler cuts the stream of updates and asks the primary
// to step down.
//
// This class has no lock of its own. Its owner, the Membership, calls it only while it holds its lock.
class ConflictHandler {
 public:
  explicit ConflictHandler(Term& term) : term_(term) {}

  // Call this before each view is planned. It sets the health in `facts` to kPending for the secondaries that must stay
  // in sync. Returns false if the primary has lost, in which case no view may be proposed.
  bool settle(std::span<const MemberState> states, SetFacts& facts);
  // It has no value unless the primary has lost a conflict.
  const std::optional<LostConflict>& lost_conflict() const { return lost_conflict_; }

 private:
  Term& term_;
  std::optional<LostConflict> lost_conflict_;
};

}  // namespace voldfs::replica
