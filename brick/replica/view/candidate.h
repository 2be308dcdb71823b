#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "brick/base/id.h"
#include "brick/replica/view/limits.h"
#include "brick/replica/view/position.h"
#include "brick/replica/view/replies.h"
#include "brick/replica/view/view.h"

// The two phases in which a replica gets elected as the primary of its set: PreVote and Candidate. ViewMachine creates
// them in this order, and passes them the other replicas' latest replies to its heartbeats. Each election starts a new
// term. A view names the primary, the voters, and the in-sync replicas, for which the primary waits before each reply.
// Neither class does I/O or is thread-safe.
namespace voldfs::replica::views {

// The properties by which possible candidates are compared. A replica that has kept its page cache beats one that has
// lost it. Next, the successor that a resigning primary has named wins, then the greater `tree`, and then the lower
// rank.
struct Contender {
  Id id;
  TreeState tree;
  uint8_t rank = 0;  // The replica's place in the volume map (the volume's configuration).
};

// Decides whether an eligible replica that knows of no primary should become a candidate ("stand" for election). Above
// all, an eligible replica must be on the in-sync list and have a usable copy of the files. Starting a new term would
// depose a working primary, so the replica first checks that it could win, as in Raft's pre-vote. A replica that is cut
// off, or is only the second-best choice, therefore disturbs nobody. Only replies to requests that were sent after the
// object's creation count.
class PreVote {
 public:
  PreVote(Timing timing, int64_t now_ms) : timing_(timing), started_ms_(now_ms) {}

  // Returns true if an election quorum would vote for `self`, and no better replica is eligible. `view` is the newest
  // view that is known, and `successor` is the replica that a resigning primary has named, or the null id.
  //
  // Call it repeatedly. Unless `self` is the successor, it waits one heartbeat interval for in-sync replicas that have
  // not replied. If `self` has lost its page cache (and with it any unsynced changes), it always waits
  // Timing::lost_cache_wait_ms() for them, and never stands against an in-sync replica that has kept its cache.
  bool should_stand(const Contender& self, const View& view, const Id& successor, const Replies& replies,
                    int64_t now_ms);

 private:
  Timing timing_;
  int64_t started_ms_;
  // Since when a quorum has been willing to vote for this replica. The wait for better candidates is measured from
  // here, so that it cannot expire while this replica itself is cut off.
  std::optional<int64_t> quorum_since_ms_;
};

// One attempt to win `term` and to continue from the view `base`; this is the first phase of Paxos. The owner calls
// count() after every event until the outcome is no longer kOpen. After a win it proposes first_view(), and after a
// loss it starts over with a PreVote. `condition` says how reliable the replica's files are at the start of the attempt
// (position.h lists the values).
class Candidate {
 public:
  enum class Outcome : uint8_t { kOpen, kWon, kLost };

  Candidate(const Id& self, uint64_t term, View base, Condition condition)
      : self_(self), term_(term), base_(std::move(base)), condition_(condition) {}

  uint64_t term() const { return term_; }
  const View& base() const { return base_; }
  Condition condition() const { return condition_; }

  // Counts the promises in `replies`, and assumes the candidate's own. `condition` is the current state of its files.
  // The attempt is lost if a quorum is no longer possible, a reply shows a view that is newer than base(), or the
  // condition has become worse.
  Outcome count(const Replies& replies, Condition condition) const;

  // Returns base() as a view of the new term, with this replica as the primary. If the replica has lost its page cache,
  // acknowledged changes may be missing. The view then gets `new_boot` as its boot id, which tells clients about the
  // loss, and requires a scrub (an online fsck).
  View first_view(const Id& new_boot) const;

 private:
  Id self_;
  uint64_t term_;
  View base_;
  Condition condition_;
};

}  // namespace voldfs::replica::views
