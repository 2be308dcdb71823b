#include "tools/ctl/replica_init.h"

#include <algorithm>
#include <filesystem>

#include "brick/replica/role/setup.h"
#include "dht/map/map_file.h"

namespace voldfs::ctl {
namespace {

// Null: the options mean no replica.
const dht::BrickEntry* set_meant_by(const store::StoreOptions& options, const dht::VolumeMap& map) {
  const auto is_meant = [&](const ReplicaEntry& each) {
    if (!options.replica.is_none()) return each.id == options.replica;
    std::error_code absent;
    return each.path == options.path || std::filesystem::equivalent(each.path, options.path, absent);
  };
  const auto found = std::ranges::find_if(map.bricks, [&](const dht::BrickEntry& brick) {
    if (options.replica.is_none() && !options.brick.is_none())
      return brick.id == options.brick && !brick.replicas.empty();
    return std::ranges::any_of(brick.replicas, is_meant);
  });
  return found == map.bricks.end() ? nullptr : &*found;
}

}  // namespace

bool names_replica(const store::StoreOptions& options) {
  const auto map = dht::read_map_file(options.map_file);
  return !options.replica.is_none() || (map && set_meant_by(options, *map));
}

Explained<Report> init_replica(const store::StoreOptions& options, bool is_first) {
  if (auto made = replica::init_replica(options, is_first); !made) return explain(made.error());
  const char* const outcome =
      is_first ? " is now the first replica of its set.\n"
               : " is now a replica. It will join the replica that was initialized with --first-replica.\n";
  return Report{options.path + outcome,
                {{"path", options.path}, {"map", options.map_file}, {"lost", false}, {"first_replica", is_first}}};
}

}  // namespace voldfs::ctl
