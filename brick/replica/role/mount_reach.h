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

// Which mounts reach which replica, by the reports that the replicas send each other. A primary that too few reach
// *yields* its role (docs/design/views.md). It outlasts the terms. Any thread.
class MountReach {
 public:
  struct Successor {
    Id voter;
    std::vector<Searcher> mounts;  // that reach it, and not this replica
    size_t hosts = 0;              // of those
  };

  // `own` outlives this.
  MountReach(PrimarySearches& own, const Timeouts& timeouts) : own_(own), timeouts_(timeouts) {}

  // The bytes are in docs/reference/replica-views.md. A malformed report is skipped.
  std::vector<std::byte> report() const;
  void take_report(const Id& from, std::span<const std::byte> bytes);

  // Whether the mount asks any replica for the primary.
  bool is_searching(const Id& client) const;
  bool is_any_searching_elsewhere() const;
  // Whether the other replica has yielded lately, or still misses the mounts for which it did.
  bool has_stepped_down(const Id& voter) const;

  // The first of the candidates that would serve the most hosts, if those are more than it might lose. `heard`: the
  // addresses of the mounts that this primary serves, by client id. `servers`: the hosts of the volume's bricks.
  std::optional<Successor> better_reached(std::span<const Id> candidates, const std::map<Id, std::string>& heard,
                                          std::span<const AddressList> servers) const;
  void step_down_for(Successor successor);
  // This replica is primary again, and its mounts will show anew whether they reach it.
  void begin_term() { own_.miss({}); }

 private:
  struct Heard {
    int64_t at_ms = 0;
    bool has_stepped_down = false;
    std::vector<Searcher> searchers{};
  };

  const Heard* fresh_report(const Id& voter) const REQUIRES(mutex_);  // null: there is none
  bool has_stepped_down_within(int64_t period_ms) const REQUIRES(mutex_);

  PrimarySearches& own_;
  const Timeouts timeouts_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<Id, Heard> reports_ GUARDED_BY(mutex_);  // by voter id
  std::optional<int64_t> stepped_down_ms_ GUARDED_BY(mutex_);
  int step_downs_in_a_row_ GUARDED_BY(mutex_) = 0;  // each within stable_ms() of the one before
};

}  // namespace voldfs::replica
