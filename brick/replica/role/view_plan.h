#pragma once

#include <map>
#include <vector>

#include "brick/base/config/replica_entry.h"
#include "brick/replica/view/view.h"

// These functions compute the next view that a primary should propose. A view is the state that the replicas of a set
// agree on. It names the primary, the voters, the in-sync replicas (those that every reply waits for), and how many
// must be in sync for the set to serve. The primary moves the view step by step toward the volume map, so creating a
// set, replacing a replica and recovering from a failure are all the same procedure.
//
// The functions are pure, so they can be tested without a cluster. The ViewProposer collects their input, and proposes
// the result.
namespace voldfs::replica {

// The configuration of a replica set according to the volume map. The methods accept a voter id or an id from the map.
struct SetGoal {
  std::vector<ReplicaEntry> replicas;
  uint32_t min_in_sync_option = 0;  // The option cluster.min-in-sync, or 0 if it is not set.

  // Returns the replica's entry, or null if the map does not list it.
  const ReplicaEntry* find(const Id& voter) const;
  // Returns whether the map lists the replica, and does not mark it as leaving the set.
  bool stays(const Id& voter) const;
  // Returns the number of replicas that store files and are not leaving.
  uint32_t data_replicas() const;
  // Returns how many replicas should have to be in sync for the set to serve. That is the option, limited to the number
  // of data replicas. The default is 2 with three or more data replicas, and 1 otherwise.
  uint32_t min_in_sync() const;
};

// The state of a data replica as its primary sees it. The values are ordered from worst to best.
enum class Health : uint8_t {
  kFailed,     // It does not respond, has stalled, or is stopping.
  kNeedsHeal,  // It responds, but cannot continue from the updates in the primary's resend buffer.
  kPending,    // It is connecting or catching up.
  kCurrent,    // It follows the stream, and has every change that was acknowledged to a client.
};

// What the primary has observed about its set.
struct SetFacts {
  // The health of each secondary by voter id. A secondary that is not listed counts as failed.
  std::map<Id, Health> health;
  // The voters that respond to heartbeats, including witnesses.
  std::vector<Id> reachable;
  // Whether the primary's copy is or may be damaged. A leaving data replica that responds is then kept, because it may
  // have the only intact copy of a file.
  bool is_primary_damaged = false;
};

// Returns the view that should follow `stored`, or `stored` itself if nothing has to change. It adds the secondaries
// with Health::kCurrent to the in-sync list, and removes those that need a heal. It removes a failed one only if the
// list keeps its minimum size. A leaving replica loses its vote once the set can do without it.
View plan_view(const View& stored, const SetGoal& goal, const SetFacts& facts);

// Returns whether every data replica that stays in the set is in sync.
bool has_all_in_sync(const View& view, const SetGoal& goal);

// Returns whether the view has reached the goal: it has the right voters and minimum, and all data replicas are in
// sync.
bool is_settled(const View& view, const SetGoal& goal);

}  // namespace voldfs::replica
