#include "mgmt/state/command_event.h"

#include <algorithm>

#include "mgmt/state/interim_replica.h"

namespace voldfs::mgmt {

namespace {

struct EventKind {
  const char* op;
  const char* type;
};
constexpr EventKind kKinds[] = {
    {"cluster-init", "cluster.created"},
    {"cluster-replace", "cluster.replaced"},
    {"peer-add", "peer.joined"},
    {"peer-remove", "peer.left"},
    {"peer-set-address", "peer.changed"},
    {"peer-set-role", "peer.role"},
    {"peer-renew", "peer.renewed"},
    {"peer-takeover", "peer.replaced"},
    {"voter-replace", "peer.role"},
    {"volume-create", "volume.created"},
    {"volume-create-replicated", "volume.created"},
    {"volume-add-replicas", "volume.bricks-added"},
    {"volume-remove-replicas", "volume.replicas-leaving"},
    {"volume-replace-replica", "volume.brick-replaced"},
    {"volume-drop-replicas", "volume.bricks-removed"},
    {"volume-return", "volume.created"},
    {"volume-start", "volume.started"},
    {"volume-stop", "volume.stopped"},
    {"volume-delete", "volume.deleted"},
    {"volume-set", "volume.options-set"},
    {"volume-reset", "volume.options-reset"},
    {"options-set", "volume.options-set"},
    {"options-reset", "volume.options-reset"},
    {"volume-rotate-secret", "volume.secret-rotated"},
    {"volume-rotate-secret-finish", "volume.rotation-finished"},
    {"volume-quota", "volume.quota-changed"},
    {"volume-rename", "volume.renamed"},
    {"volume-add-brick", "volume.bricks-added"},
    {"volume-set-weight", "volume.weights-set"},
    {"volume-rebalance-start", "volume.task-started"},
    {"volume-remove-brick-start", "volume.task-started"},
    {"volume-remove-brick-force", "volume.task-started"},
    {"volume-replace-brick-start", "volume.task-started"},
    {"volume-rebalance-stop", "volume.task-stopped"},
    {"volume-remove-brick-stop", "volume.task-stopped"},
    {"volume-remove-brick-commit", "volume.bricks-removed"},
    {"volume-replace-brick-force", "volume.brick-replaced"},
};

// Adds the bricks that the command has placed or weighted, as HOST:/PATH.
void add_bricks(const ClusterState& before, const Json& command, Json& data) {
  if (places_bricks(command) && command.at("op") != "volume-create") {
    for (const Json& brick : command.at("bricks")) {
      const std::string id = brick.at("peer");
      const Peer* peer = before.peer_named(id);
      data["bricks"].push_back((peer ? peer->name : id) + ":" + brick.at("path").get<std::string>());
    }
  }
  const VolumePtr volume =
      command.at("op") == "volume-set-weight" ? before.volume(command.value("volume", "")) : nullptr;
  if (!volume) return;
  for (const dht::BrickEntry& brick : volume->map.bricks) {
    const Json& weights = command.at("weights");
    if (const auto weight = weights.find(brick.id.uuid()); weight != weights.end())
      data["weights"][brick.node + ":" + brick.path] = *weight;
  }
}

bool places_interim_replica(const Json& command) {
  if (command.at("op") != "volume-replace-replica") return false;
  return port_kept_by(Id::parse(command.at("bricks").at(0).at("id").get<std::string>()).value_or(Id{})).has_value();
}

}  // namespace

bool places_bricks(const Json& command) {
  constexpr const char* kOps[] = {"volume-create",
                                  "volume-add-brick",
                                  "volume-remove-brick-force",
                                  "volume-replace-brick-start",
                                  "volume-replace-brick-force",
                                  "volume-create-replicated",
                                  "volume-add-replicas",
                                  "volume-replace-replica"};
  return std::ranges::any_of(kOps, [&](const char* op) { return command.at("op") == op; });
}

Json event_of(const ClusterState& before, const Json& command, const Json& result) {
  if (!command.is_object() || !result.value("ok", false) || result.value("already", false)) return nullptr;
  const std::string op = command.value("op", "");
  const auto* kind =
      std::find_if(std::begin(kKinds), std::end(kKinds), [&](const EventKind& each) { return op == each.op; });
  if (kind == std::end(kKinds) || places_interim_replica(command)) return nullptr;
  // Only these fields are copied, because a command may carry secrets.
  Json data = {{"command", command.at("id")}, {"version", result.at("version")}};
  for (const char* key :
       {"volume", "to", "options", "keys", "address", "role", "force", "action", "path", "limit", "percent"}) {
    if (command.contains(key)) data[key] = command.at(key);
  }
  add_bricks(before, command, data);
  for (const char* key : {"task", "kind", "leaving", "lost", "rotation_ends"}) {
    if (result.contains(key)) data[key] = result.at(key);
  }
  if (const auto volumes = command.find("volumes"); volumes != command.end()) {
    for (const auto& [name, volume] : volumes->items()) data["volumes"].push_back(name);
  }
  for (const char* key : {"peer", "lost", "standby"}) {
    const auto found = command.find(key);
    if (found == command.end()) continue;
    if (found->is_object()) data[key] = found->value("name", "");
    if (!found->is_string()) continue;
    const Peer* peer = before.peer_named(found->get_ref<const std::string&>());
    data[key] = peer ? peer->name : found->get<std::string>();
  }
  return {{"type", kind->type}, {"data", std::move(data)}};
}

}  // namespace voldfs::mgmt
