#pragma once

#include <map>
#include <vector>

#include "brick/base/config/replica_entry.h"
#include "brick/replica/view/view.h"

// Which view a primary proposes next, so that its set follows failures and the map. No I/O.
namespace voldfs::replica {

// What the map wants of a set.
struct SetGoal {
  std::vector<ReplicaEntry> replicas;
  uint32_t min_in_sync_option = 0;  // cluster.min-in-sync; 0: not set

  const ReplicaEntry* find(const Id& voter) const;  // null: not listed
  bool stays(const Id& voter) const;                // listed, and not leaving
  uint32_t data_replicas() const;                   // that stay
  uint32_t min_in_sync() const;
};

// A data replica, as its primary sees it.
enum class Health : uint8_t {
  kFailed,     // silent, stalled or stopping
  kNeedsHeal,  // it answers, and cannot continue from the resend buffer
  kPending,    // it connects or catches up
  kCurrent,    // it streams, and has all that was ever acknowledged
};

struct SetFacts {
  std::map<Id, Health> health;  // by voter id; one that is missing has failed
  std::vector<Id> reachable;
  bool is_primary_damaged = false;  // or may be, so a leaving replica may have the only sound copy of a file
};

// Equal to `stored` if nothing is to be done.
View plan_view(const View& stored, const SetGoal& goal, const SetFacts& facts);

bool has_all_in_sync(const View& view, const SetGoal& goal);  // all data replicas that stay
bool is_settled(const View& view, const SetGoal& goal);

}  // namespace voldfs::replica
