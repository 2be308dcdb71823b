#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "mgmt/state/cluster_state.h"

// The state of a replica set, put together from what its replicas report. `bricks` has the entries from ask_bricks(),
// by instance. A field of the wrong type counts as absent. Pure.
namespace voldfs::mgmt {

// What one replica reports.
struct ReplicaReport {
  struct Peer {
    Id id;
    std::string state;  // "in-sync", "catching-up", "healing", "away" or "witness"
    bool is_reachable = false;
    uint64_t items_pending = 0;
    std::string heal_error;
  };

  struct Quarantine {
    uint64_t disputed = 0, bytes = 0, disputed_bytes_max = 0;
    std::string newest_id, newest_path, newest_reason;  // of the disputed entries
    uint64_t unrepaired = 0;
    std::string unrepaired_path, unrepaired_reason;  // of the newest of those
  };

  Id id;  // none: no replica has answered
  bool is_primary = false, serves = false, is_rolled_back = false;
  uint64_t map_version = 0;
  Quarantine quarantine;

  // The newest view that it has stored. A blank replica has none.
  bool has_view = false;
  uint64_t generation = 0, term = 0, number = 0, min_in_sync = 0;
  Id primary;
  std::set<Id> in_sync, voters;
  bool is_changing_voters = false;

  // Only from a primary.
  bool is_settled = false;
  std::vector<Peer> peers;
  uint64_t verified_at = 0, differences = 0, unrepaired = 0;

  static ReplicaReport of(const Json& live);
  bool answers() const { return !id.is_none(); }
  Peer peer(const Id& replica) const;  // empty if it reports nothing of that one
  // Whether this primary has brought its set to `brick` of that map version, so that it needs no leaving replica.
  bool has_released(const dht::BrickEntry& brick, uint64_t version) const;
};

struct SetStatus {
  std::vector<ReplicaReport> reports;  // of the replicas that have answered
  ReplicaReport primary;               // empty if none has answered, or if another replica knows of a later one

  static SetStatus of(const std::vector<Id>& replicas, const Json& bricks);
  static SetStatus of(const dht::BrickEntry& brick, const Json& bricks);

  ReplicaReport report(const Id& replica) const;  // empty if it has not answered
  // Whether the primary is sure to have every acknowledged change. One that is cut off may have been deposed.
  bool has_current_primary() const;
  // Whether the set serves as before while this replica is stopped.
  bool can_spare(const Id& replica) const;
  // Another replica that answers and is in sync in the newest view, if that view excludes this one. Otherwise none.
  Id more_current_than(const Id& replica) const;
  // Whether a forced promotion has left this replica behind.
  bool is_superseded(const Id& replica) const;
};

// The entry that speaks for a brick: that of its primary, or its own if it is plain. It has at least "online".
const Json& serving_entry(const dht::BrickEntry& brick, const Json& bricks);
const Json& serving_entry(const std::vector<Id>& replicas, const Json& bricks);

}  // namespace voldfs::mgmt
