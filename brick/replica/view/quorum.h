#pragma once

#include <functional>

#include "brick/base/id.h"
#include "brick/replica/view/view.h"

// Every election quorum meets every other one and every write quorum. Write quorums need not meet each other, because
// a term has one writer. While the voters change, a quorum is one of the old voters and one of the new.
namespace voldfs::replica::views {

using Agrees = std::function<bool(const Id& voter)>;

// At least half of the voters: enough to store a view or to grant a lease.
bool is_write_quorum(const View& view, const Agrees& agrees);

// More than half of the voters, with `candidate` counted as agreeing. It needs no other if it is a write quorum by
// itself and the only replica in sync: every election then finds this view, in which nobody else may stand.
bool is_election_quorum(const View& view, const Id& candidate, const Agrees& agrees);

}  // namespace voldfs::replica::views
