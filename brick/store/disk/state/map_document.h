#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/map_order.h"
#include "brick/base/config/named_keys.h"
#include "brick/base/config/quota_table.h"
#include "brick/base/config/replica_entry.h"
#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/wire/types.h"

namespace voldfs::store {

// What a brick reads of the volume map, which it otherwise stores and passes on as it is.
struct MapDocument {
  // What follows from the volume's task (docs/design/rebalance.md).
  struct Moves {
    bool are_on = false;  // the volume has had a task
    bool are_running = false;
    uint32_t newest_epoch = 1;
    wire::BrickSet leaving{};
  };
  struct Brick {
    Id id;
    uint16_t ordinal = 0;
    std::string path;
    uint32_t generation = 0;
    std::string host{};  // address literal
    bool is_gone = false;
    std::vector<ReplicaEntry> replicas{};
    uint32_t set_version = 0;

    const ReplicaEntry* replica(const Id& map_or_voter_id) const;  // null: not in the map
  };
  std::string text;
  Id volume;
  std::string name;
  Id incarnation;
  std::vector<Id> ancestors;  // its parent and those before it
  uint64_t version = 0;
  bool is_started = true;
  std::vector<Brick> bricks;
  std::vector<Brick> first_bricks;   // those that the volume was created with
  std::vector<std::string> layouts;  // as JSON, the newest last; empty while there is only one
  uint16_t root_home = 0;
  std::map<std::string, std::string> options;
  Moves moves;
  std::shared_ptr<const QuotaTable> quotas = std::make_shared<QuotaTable>();
  KeyList keys;

  static Explained<MapDocument> parse(std::string_view text);
  // As compare_maps(). But an older mount passes a map on without its quotas, or without their key "nests". The whole
  // one is newer than that. The same holds for the named keys.
  MapOrder order_of(const MapDocument& found) const;
  MapAge age() const { return {volume, incarnation, ancestors, version}; }
  // Whether `later` has the bricks, replicas, layout and snapshots that this map has gained since the volume was
  // created. A map from an older backup does not, and directories could not be read by it. Nor may `later`
  // forget a named key, or bring back one that was revoked.
  bool is_growth_kept_by(const MapDocument& later) const;
  const Brick* brick(const Id& id) const;  // null: not in the map
};

}  // namespace voldfs::store
