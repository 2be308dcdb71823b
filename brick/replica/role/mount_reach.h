#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "brick/base/config/address_list.h"
#include "brick/base/mutex.h"
#include "brick/replica/net/primary_searches.h"
#include "brick/replica/role/limits.h"

namespace voldfs::replica {

// Detects that the clients have lost their network path to the primary while they still reach a secondary
// (docs/design/views.md, "Mounts that do not reach the primary"). The replicas may be connected by a separate storage
// network, so such a failure causes no election, and the set would stay unavailable.
//
// A mount (a client) that cannot reach the primary keeps asking every replica which one is the primary. Such a mount is
// called a searcher. The Voter of each replica sends report(), which lists its searchers, along with its heartbeats,
// and passes the reports of the others to take_report(). The primary calls better_reached() regularly. If a secondary
// would serve more client hosts, the primary calls step_down_for() and hands over its role.
//
// The Replica owns this object, so it remembers earlier step-downs across terms, and uses them to keep the role from
// moving back and forth. The class is thread-safe.
class MountReach {
 public:
  // A secondary that the mounts reach better than the primary.
  struct Successor {
    Id voter;
    std::vector<Searcher> mounts;  // The mounts that reach it, but not this replica.
    size_t hosts = 0;              // The number of different hosts that these mounts run on.
  };

  // `own` lists the searchers that reach this replica. It must outlive this object.
  MountReach(PrimarySearches& own, const Timeouts& timeouts) : own_(own), timeouts_(timeouts) {}

  // Encodes this replica's report. docs/reference/replica-views.md describes the format.
  std::vector<std::byte> report() const;
  // Stores the report of the voter `from`, which stays valid for Timeouts::silence_ms. A malformed report is ignored.
  void take_report(const Id& from, std::span<const std::byte> bytes);

  // Returns whether the mount with this client id is asking any replica for the primary.
  bool is_searching(const Id& client) const;
  // Returns whether a stored report of another replica lists any searcher.
  bool is_any_searching_elsewhere() const;
  // Returns whether the last report of `voter` says that it has stepped down because mounts could not reach it. A
  // replica reports that for Timeouts::step_down_notice_ms(), and beyond that time until one of those mounts reaches it
  // again. Such a replica is a poor choice for the primary role.
  bool has_stepped_down(const Id& voter) const;

  // Chooses a successor among the voter ids in `candidates`, or returns no value if the role should stay. For each
  // candidate it counts the client hosts that reach the candidate but not this primary. The highest count wins,
  // provided that it exceeds the number of hosts that this primary serves, which a hand-over might cut off. Among
  // equals, it prefers a candidate that has not stepped down, and then the first. After three step-downs in a row, it
  // returns no value until Timeouts::stable_ms() has passed since the last one.
  //
  // `heard` maps the client id of each mount that this primary serves to its address, and is unrelated to the struct
  // Heard. Mounts on the volume's `servers` are not counted as served, because they use the replicas' own network and
  // reach every replica. The same goes for an empty address, which the server reports for a mount that uses the unix
  // socket or has just tested its paths to the other replicas.
  std::optional<Successor> better_reached(std::span<const Id> candidates, const std::map<Id, std::string>& heard,
                                          std::span<const AddressList> servers) const;
  // Records that this replica is stepping down for the mounts in `successor`. The caller performs the hand-over.
  void step_down_for(Successor successor);
  // Call this when the replica becomes the primary. It clears the list of mounts that could not reach this replica when
  // it last stepped down. Those mounts will search again if they are still cut off.
  void begin_term() { own_.miss({}); }

 private:
  // The last report of another replica.
  struct Heard {
    int64_t at_ms = 0;
    bool has_stepped_down = false;
    std::vector<Searcher> searchers{};
  };

  // Returns null if the voter has sent no report within Timeouts::silence_ms.
  const Heard* fresh_report(const Id& voter) const REQUIRES(mutex_);
  bool has_stepped_down_within(int64_t period_ms) const REQUIRES(mutex_);

  PrimarySearches& own_;
  const Timeouts timeouts_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<Id, Heard> reports_ GUARDED_BY(mutex_);  // The key is the voter id.
  std::optional<int64_t> stepped_down_ms_ GUARDED_BY(mutex_);
  // Counts the step-downs that each came within Timeouts::stable_ms() of the previous one.
  int step_downs_in_a_row_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::replica
