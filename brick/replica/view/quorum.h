#pragma once

#include <functional>

#include "brick/base/id.h"
#include "brick/replica/view/view.h"

// The quorum rules by which the replicas of a set elect a primary and commit its views (docs/design/views.md). A view
// names the primary, the voters, and the in-sync replicas, which alone can be elected. A term is the period of one
// primary.
//
// Every election quorum overlaps every other election quorum and every write quorum, so a new primary always learns of
// the last committed view. Two write quorums need not overlap, because each term has only one writer, its primary. This
// lets the primary of two voters continue alone. While the voters are being changed, a quorum must be reached among
// both the old and the new voters.
namespace voldfs::replica::views {

// Returns true if the voter counts toward the quorum.
using Agrees = std::function<bool(const Id& voter)>;

// Returns true if at least half of the view's voters agree. That is enough to commit a view or to grant a lease.
bool is_write_quorum(const View& view, const Agrees& agrees);

// Returns true if more than half of the view's voters agree, where `candidate` always counts as agreeing.
//
// As an exception, the candidate needs no other vote if it is a write quorum by itself and the only in-sync replica.
// This is safe because every election would find this view, which allows no other replica to be a candidate.
bool is_election_quorum(const View& view, const Id& candidate, const Agrees& agrees);

}  // namespace voldfs::replica::views
