#include "tools/ctl/cluster/replicas/replicated_volume.h"

#include <chrono>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/text/user_text.h"
#include "mgmt/host/brick_path.h"
#include "tools/ctl/cluster/client/late_bricks.h"
#include "tools/ctl/cluster/client/volume_change.h"

namespace voldfs::ctl {
namespace {

constexpr uint32_t kReplicaCommandMs = 10'000;  // a promotion syncs the replica's view
constexpr int64_t kRoleChangeMs = 15'000;
constexpr std::chrono::milliseconds kRolePoll{100};

}  // namespace

Explained<ReplicatedVolume> ReplicatedVolume::read(const Place& place, const std::string& name, Use use) {
  auto reading = use == Use::kChange ? read_before_change(place, name) : read_cluster(place, true, name);
  if (!reading) return explain(reading.error());
  ReplicatedVolume volume(place, name);
  volume.reading_ = *reading;
  const auto found = take_one_volume(*reading, name);
  if (!found) return explain(found.error());
  volume.volume_ = found->at(name);
  const auto map = dht::VolumeMap::parse(volume.volume_.at("map").dump());
  if (!map) return explain(map.error());
  volume.contact_.volume = map->volume;
  for (const dht::BrickEntry& brick : map->bricks) {
    if (brick.state != dht::BrickState::kGone && !brick.replicas.empty()) volume.sets_.push_back(brick);
  }
  if (volume.sets_.empty())
    return explain("Volume " + name +
                   " is not of type replicate. It has only one copy of each file, so there is nothing to heal.");
  if (!volume.volume_.value("started", false)) return explain("Volume " + name + " is not started.");
  return volume;
}

mgmt::SetStatus ReplicatedVolume::status_of(const Id& brick) const {
  const auto set = std::ranges::find(sets_, brick, &dht::BrickEntry::id);
  return set == sets_.end() ? mgmt::SetStatus{} : mgmt::SetStatus::of(*set, reading_.status->bricks);
}

Explained<mgmt::BrickInstance> ReplicatedVolume::replica_named(const std::string& text) const {
  Arguments known{text};
  name_peers(*place_, known);
  for (const dht::BrickEntry& set : sets_) {
    for (const mgmt::BrickInstance& replica : mgmt::instances_of(set)) {
      if (mgmt::names_brick(known.front(), replica.node, replica.host, replica.path)) return replica;
    }
  }
  return explain(quote_for_message(text) + " is not a brick of volume " + name_ +
                 ". To list its bricks: voldctl volume info " + name_ + ".");
}

Explained<Json> ReplicatedVolume::ask(const mgmt::BrickInstance& replica, const Json& command) {
  if (contact_.secret.empty()) {
    const auto secrets = read_secrets(*place_);
    if (!secrets) return explain(secrets.error());
    const Json volume = secrets->state.at("volumes").value(name_, Json::object());
    contact_.secret = volume.value("servers_key", volume.value("secret", ""));
    if (contact_.secret.empty())
      return explain("This server does not have the volume's secret. Run the command on another server.");
  }
  contact_.brick = replica;
  return mgmt::command_replica(contact_, command, kReplicaCommandMs);
}

Explained<void> ReplicatedVolume::command_primary(const dht::BrickEntry& set, const Json& command) {
  const Id primary = status_of(set.id).primary.id;
  for (const mgmt::BrickInstance& replica : mgmt::instances_of(set)) {
    if (replica.id == primary) return this->command(replica, command);
  }
  return explain("No primary responds. See voldctl volume heal " + name_ + " info.");
}

bool ReplicatedVolume::await(const std::function<bool()>& holds) {
  for (const int64_t until = boottime_ms() + kRoleChangeMs; boottime_ms() < until;
       std::this_thread::sleep_for(kRolePoll)) {
    auto reading = read_cluster(*place_, true, name_);
    if (!reading) continue;
    reading_ = std::move(*reading);
    if (holds()) return true;
  }
  return false;
}

}  // namespace voldfs::ctl
