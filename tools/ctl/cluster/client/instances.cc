#include "tools/ctl/cluster/client/instances.h"

#include <algorithm>

#include "mgmt/host/brick_path.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {
namespace {

size_t count_sets(const Json& map) {
  const auto& bricks = map.at("bricks");
  return static_cast<size_t>(
      std::count_if(bricks.begin(), bricks.end(), [](const Json& brick) { return !instances_of(brick).empty(); }));
}

std::string data_role_text(const mgmt::SetStatus& set, const Id& id, const status::Bricks& bricks) {
  if (!set.primary.answers()) return "no primary";
  if (set.primary.id == id) return set.primary.serves ? "primary" : "primary, not serving";
  const status::Peer peer = set.primary.peer(id);
  const bool is_in_sync = set.primary.view->in_sync.contains(id);
  if (set.is_away(id, bricks) || (is_in_sync && peer.state == status::PeerState::kAway))
    return is_in_sync ? "away" : "out of sync";
  if (!peer.slow.word.empty())
    return (is_in_sync ? "in sync, slow " : "out of sync, slow ") + mgmt::printable(peer.slow.word);
  if (is_in_sync) return peer.provisional ? "in sync, being compared after a blackout" : "in sync";
  if (!peer.reachable) return "out of sync";
  if (!peer.heal->error.empty()) return "heal failing: " + mgmt::printable(peer.heal->error);
  if (peer.state == status::PeerState::kHealing)
    return "healing, " + std::to_string(peer.items_pending) + " items left";
  return peer.state == status::PeerState::kCatchingUp ? "catching up" : "out of sync";
}

}  // namespace

std::span<const Json> instances_of(const Json& brick) {
  if (is_gone(brick)) return {};
  if (brick.contains("replicas")) return brick.at("replicas").get_ref<const Json::array_t&>();
  return {&brick, 1};
}

std::vector<std::reference_wrapper<const Json>> instances_in(const Json& map) {
  std::vector<std::reference_wrapper<const Json>> instances;
  for (const Json& brick : map.at("bricks")) {
    for (const Json& instance : instances_of(brick)) instances.push_back(std::cref(instance));
  }
  return instances;
}

Id instance_id(const Json& instance) { return Id::parse(instance.at("id").get<std::string>()).value_or(Id{}); }

std::vector<Id> instance_ids(const Json& brick) {
  std::vector<Id> ids;
  for (const Json& instance : instances_of(brick)) ids.push_back(instance_id(instance));
  return ids;
}

const status::Brick& live_in(const status::Bricks& bricks, const Json& brick) {
  if (brick.contains("replicas")) return mgmt::serving_entry(instance_ids(brick), bricks);
  return bricks.of(brick.at("id").get_ref<const std::string&>());
}

const Json& serving_instance(const Json& brick, const status::Brick& live) {
  const std::span<const Json> instances = instances_of(brick);
  const auto found = std::ranges::find(instances, live.replica->id, instance_id);
  return found == instances.end() ? brick : *found;
}

bool is_named(const Json& instance, const std::string& text) {
  return mgmt::names_brick(text, instance.at("node"), instance.at("host"), instance.at("path"));
}

dht::ReplicaShape shape_in(const Json& map) {
  for (const Json& brick : map.at("bricks")) {
    if (state_in(brick) != dht::BrickState::kActive) continue;
    dht::ReplicaShape shape{0, 0};
    for (const Json& instance : instances_of(brick)) {
      if (!instance.value("leaving", false)) ++(instance.value("witness", false) ? shape.witnesses : shape.data);
    }
    return shape;
  }
  return {};
}

std::string type_text(const Json& map) { return shape_in(map).type_text(count_sets(map)); }

std::string brick_count_text(const Json& map) { return shape_in(map).count_text(count_sets(map)); }

std::string role_text(const Json& brick, const Json& replica, const status::Bricks& bricks) {
  const auto set = mgmt::SetStatus::of(instance_ids(brick), bricks);
  const Id id = instance_id(replica);
  if (set.is_superseded(id)) return "left behind by a promotion";
  const std::string role = replica.value("witness", false) ? "arbiter" : data_role_text(set, id, bricks);
  return replica.value("leaving", false) ? role + ", leaving" : role;
}

}  // namespace voldfs::ctl
