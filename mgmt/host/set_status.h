#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// The state of a replica set, put together from what its replicas report. Pure.
namespace voldfs::mgmt {

// Whether this primary has brought its set to `brick` of that map version, so that it needs no leaving replica.
bool has_released(const status::Brick& primary, const dht::BrickEntry& brick, uint64_t version);

// The network path between two voters of a set that both run, if it does not work in the direction shown.
struct BrokenLink {
  Id from, to;
  bool passes_small_frames = false;
};

struct SetStatus {
  std::vector<status::Replica> reports;  // of the replicas that have answered
  status::Replica primary;               // empty if none has answered, or if another replica knows of a later one

  static SetStatus of(const std::vector<Id>& replicas, const status::Bricks& bricks);
  static SetStatus of(const dht::BrickEntry& brick, const status::Bricks& bricks);

  status::Replica report(const Id& replica) const;  // empty if it has not answered
  status::View newest_view() const;                 // empty if no replica has told one
  // Whether the replica is known to be down, or is reached neither from here nor by its primary. A view may still have
  // it in sync: a set without a majority cannot change its view.
  bool is_away(const Id& replica, const status::Bricks& bricks) const;
  // Whether the primary is sure to have every acknowledged change. One that is cut off may have been deposed.
  bool has_current_primary() const;
  // At most one for each pair. Replicas in `stopping` are left out.
  std::vector<BrokenLink> broken_links(const std::vector<Id>& stopping = {}) const;
  // Whether the set serves as before while this replica is stopped.
  bool can_spare(const Id& replica) const;
  // Whether it may have the only sound copy of a file: it has data and answers, and each other copy in sync has a tie
  // or damage that is not repaired. Those in `leaving` do not count.
  bool may_have_only_sound_copy(const Id& replica, const std::vector<Id>& leaving = {}) const;
  // Another replica that answers and is in sync in the newest view, if that view excludes this one. Otherwise none.
  Id more_current_than(const Id& replica) const;
  // Whether a forced promotion has left this replica behind.
  bool is_superseded(const Id& replica) const;
};

// The entry that speaks for a brick: that of its primary, or its own if it is plain.
const status::Brick& serving_entry(const dht::BrickEntry& brick, const status::Bricks& bricks);
const status::Brick& serving_entry(const std::vector<Id>& replicas, const status::Bricks& bricks);

}  // namespace voldfs::mgmt
