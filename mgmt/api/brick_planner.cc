#include "mgmt/api/brick_planner.h"

#include <algorithm>
#include <ctime>
#include <future>

#include "brick/base/host.h"
#include "mgmt/host/brick_path.h"
#include "mgmt/host/listened_ports.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

namespace {

constexpr int kValidateTimeoutMs = 3000;
constexpr size_t kSocketPathMax = 108;  // sun_path, unix(7)

}  // namespace

Explained<Json> BrickPlanner::plan_volume(const Json& request) const {
  const auto state = node_.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node_.why_nobody_leads());
  const bool force = request.value("force", false);
  Json planned = {{"id", request.at("id")},
                  {"op", "volume-create"},
                  {"volume", request.at("volume")},
                  {"volume_id", Id::random().uuid()},
                  {"secret", to_hex(random_bytes(32))},
                  {"created", static_cast<int64_t>(::time(nullptr))},
                  {"bricks", Json::array()}};
  for (const Json& text : request.at("bricks")) {
    const auto spec = parse_brick(text.get<std::string>());
    if (!spec) return explain(spec.error());
    if (auto plain = check_new_brick_path(spec->path); !plain) return explain(plain.error());
    const Peer* peer = state->peer_named(spec->host);
    if (!peer) peer = state->peer_named(canonical_host(spec->host));
    if (!peer) {
      std::string names;
      for (const auto& [id, each] : state->peers) names += (names.empty() ? "" : ", ") + each.name;
      return explain("Host " + spec->host + " is not a peer of this cluster, which has " + names +
                     ". To take it in: voldctl peer probe " + spec->host + ".");
    }
    planned["bricks"].push_back({{"id", Id::random().uuid()}, {"peer", peer->id.uuid()}, {"path", spec->path}});
  }
  // A dry run reports errors in the command itself before any node is asked. The state machine checks it again.
  ClusterState trial = *state;
  if (const Json tried = trial.apply(planned); !tried.value("ok", false)) return explain(tried.value("error", ""));
  if (auto within = check_limits(trial, planned); !within) return explain(within.error());
  const VolumePtr volume = trial.volume(planned.at("volume").get<std::string>());
  if (const auto asked = validate_everywhere(*state, *volume, force, planned); !asked) return explain(asked.error());
  return planned;
}

// Asks all nodes that are to hold a brick of the volume, in parallel. Adds their unix sockets, busy ports, mount points
// and weights to `command`.
Explained<void> BrickPlanner::validate_everywhere(const ClusterState& state, const Volume& volume, bool force,
                                                  Json& command) const {
  std::map<Id, Json> bricks;  // by peer
  for (const dht::BrickEntry& brick : volume.map.bricks)
    bricks[volume.owners.at(brick.id)].push_back({{"path", brick.path}, {"port", brick.port}});
  std::map<Id, std::future<Explained<Json>>> asked;
  for (auto& [id, its_bricks] : bricks) {
    const Json question = {{"force", force}, {"bricks", std::move(its_bricks)}};
    asked[id] = std::async(std::launch::async, [this, peer = state.peer(id), question]() -> Explained<Json> {
      if (peer->id == node_.identity().node) return validate_here(question);
      return node_.peers().call(*peer, "POST", "/v1/local/validate", question, kValidateTimeoutMs);
    });
  }
  std::string refused;
  std::map<std::string, std::string> run_dirs;
  std::map<std::string, Json> disks;  // by peer, {path: mount point}; an older release sends none
  Json weights = Json::object();      // {peer: {path: weight}}; used only if every peer sends them
  for (auto& [id, future] : asked) {
    const auto answer = future.get();
    const std::string& name = state.peer(id)->name;
    const auto refuse = [&](const std::string& why) { refused += (refused.empty() ? "" : "\n") + why; };
    if (!answer) refuse("Peer " + name + ", which is to hold a brick, does not answer. Nothing was changed.");
    if (!answer) continue;
    for (const Json& refusal : answer->value("refusals", Json::array()))
      refuse("On " + name + ": " + refusal.get<std::string>());
    run_dirs[id.uuid()] = answer->value("run_dir", "/run/voldfs");
    disks[id.uuid()] = answer->value("disks", Json::object());
    if (answer->contains("weights")) weights[id.uuid()] = answer->at("weights");
    if (const Json busy = answer->value("busy", Json::array()); !busy.empty()) command["busy"][id.uuid()] = busy;
  }
  if (!refused.empty()) return explain(refused);
  for (Json& brick : command.at("bricks")) {
    const std::string peer = brick.at("peer"), path = brick.at("path");
    // For mounts on the brick's own host.
    const std::string socket = run_dirs.at(peer) + "/" + brick.at("id").get<std::string>() + ".socket";
    if (socket.size() < kSocketPathMax) brick["unix_socket"] = socket;
    if (const auto disk = disks.at(peer).find(path); disk != disks.at(peer).end()) brick["disk"] = *disk;
    if (weights.size() == asked.size()) brick["weight"] = weights.at(peer).at(path);
  }
  return {};
}

Json BrickPlanner::validate_here(const Json& request) const {
  std::vector<std::string> paths;
  std::vector<uint16_t> ports;
  for (const Json& brick : request.at("bricks")) {
    paths.push_back(brick.at("path"));
    ports.push_back(brick.at("port"));
  }
  const auto refusals = check_brick_paths(paths, request.value("force", false));
  if (!refusals.empty()) return {{"ok", false}, {"refusals", refusals}};
  Json disks = Json::object();
  for (const std::string& path : paths) disks[path] = mount_point_of(path);
  return {{"ok", true},
          {"run_dir", node_.options().run_dir},
          {"busy", busy_ports(ports)},
          {"disks", std::move(disks)},
          {"weights", brick_weights(paths)}};
}

// Returns nothing if all wanted ports are free. Otherwise it returns every port, from the lowest wanted one up, on
// which a process other than the cluster's bricks listens.
std::vector<uint16_t> BrickPlanner::busy_ports(const std::vector<uint16_t>& wanted) const {
  if (std::ranges::all_of(wanted, [&](uint16_t port) { return is_free_port(node_.options().address, port); }))
    return {};
  const std::set<uint16_t> listened = listened_ports(node_.options().address);
  if (std::ranges::none_of(wanted, [&](uint16_t port) { return listened.contains(port); })) return {};
  std::set<uint16_t> busy(listened.lower_bound(*std::ranges::min_element(wanted)), listened.end());
  const auto state = node_.state();
  for (const auto& [name, volume] : state->volumes) {
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (volume->owners.at(brick.id) == node_.identity().node) busy.erase(brick.port);
    }
  }
  return {busy.begin(), busy.end()};
}

}  // namespace voldfs::mgmt
