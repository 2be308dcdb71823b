#include "tools/ctl/replica_init.h"

#include <algorithm>
#include <filesystem>

#include "brick/base/json_input.h"
#include "brick/client/ask_replicas.h"
#include "brick/replica/role/setup.h"
#include "dht/map/brick_address.h"
#include "dht/map/map_file.h"

namespace voldfs::ctl {
namespace {

constexpr uint32_t kAskSetMs = 2'000;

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

// A map or secret that cannot be read is reported when the replica is made.
bool has_set_begun(const store::StoreOptions& options) {
  const auto map = dht::read_map_file(options.map_file);
  const auto secret = dht::read_secret(options.map_file + ".secret");
  const dht::BrickEntry* brick = map && secret ? set_meant_by(options, *map) : nullptr;
  if (!brick) return false;
  client::ClientOptions asking;
  asking.volume = map->volume;
  asking.client = Id::random();
  asking.secret = *secret;
  asking.connect_timeout_ms = kAskSetMs;
  return std::ranges::any_of(
      client::ask_replicas(dht::address_of(*brick), asking, wire::Op::kStatus), [](const auto& answer) {
        return answer && parse_json_or_null({reinterpret_cast<const char*>(answer->data()), answer->size()}, kSmallJson)
                             .contains("/replica/view/term"_json_pointer);
      });
}

}  // namespace

bool names_replica(const store::StoreOptions& options) {
  const auto map = dht::read_map_file(options.map_file);
  return !options.replica.is_none() || (map && set_meant_by(options, *map));
}

Explained<Report> init_replica(const store::StoreOptions& options, bool is_first) {
  if (is_first && has_set_begun(options))
    return explain(
        "Nothing was changed: the replica set exists already. Without --first-replica, an empty directory joins it.");
  if (auto made = replica::init_replica(options, is_first); !made) return explain(made.error());
  const char* const outcome =
      is_first ? " is the first replica of its set now.\n"
               : " is a replica now. It joins the set that another has begun with --first-replica.\n";
  return Report{options.path + outcome,
                {{"path", options.path}, {"map", options.map_file}, {"lost", false}, {"first_replica", is_first}}};
}

}  // namespace voldfs::ctl
