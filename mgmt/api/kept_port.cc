#include "mgmt/api/kept_port.h"

#include <fmt/format.h>

#include "mgmt/state/interim_replica.h"
#include "mgmt/util/fault_point.h"

namespace voldfs::mgmt {

namespace {

// Nothing if `state` does not list the new replica of `replacement`.
std::optional<uint16_t> port_of_successor(const ClusterState& state, const Json& replacement) {
  const VolumePtr volume = state.volume(replacement.at("volume").get<std::string>());
  if (!volume) return std::nullopt;
  for (const BrickInstance& each : instances_of(volume->map)) {
    if (replacement.at("bricks").at(0).at("id") == each.id.uuid()) return each.port;
  }
  return std::nullopt;
}

Json interim_entry(Json replacement, uint16_t port) {
  replacement["id"] = Id::random().uuid();
  Json& place = replacement.at("bricks").at(0);
  place["id"] = interim_id(Id::random(), port).uuid();
  // An older voldmgmt knows no interim replicas. But it waits for a brick's mount point, and this cannot become that.
  place["disk"] = place.at("path").get<std::string>() + "/(reset-brick is not finished)";
  return replacement;
}

}  // namespace

std::vector<Json> entries_keeping_port(const ClusterState& state, const Json& replacement, uint16_t port) {
  std::vector<Json> entries = {interim_entry(replacement, port), replacement};
  Json& last = entries.back();
  last["old"] = entries.front().at("bricks").at(0).at("id");
  last["map_version"] = replacement.at("map_version").get<uint64_t>() + 1;
  const std::string owner = replacement.at("bricks").at(0).at("peer");
  entries.front()["busy"][owner].push_back(port);  // it is free if the old replica is an interim one
  if (const Peer* peer = state.peer_named(owner)) {
    for (uint16_t lower = peer->brick_port_first; lower < port; ++lower) last["busy"][owner].push_back(lower);
  }
  ClusterState trial = state;
  for (const Json& entry : entries) trial.apply(entry);
  if (port_of_successor(trial, replacement) != port) entries.assign(1, replacement);
  return entries;
}

Json commit_keeping_port(Node& node, const Json& replacement, uint16_t port) {
  const std::vector<Json> entries = entries_keeping_port(*node.state(), replacement, port);
  Json result = node.commit(entries.front());
  if (entries.size() > 1 && result.value("ok", false)) {
    fault_point("reset.interim");
    result = node.commit(entries.back());
    if (!result.value("ok", false))
      result["error"] =
          "The old replica has left, and the brick stays down until this command succeeds. Its second step: " +
          result.value("error", "");
  }
  // An earlier try of the same command may have overtaken this one.
  if (auto done = node.result_of(replacement.at("id").get<std::string>()); done && done->value("ok", false))
    result = std::move(*done);
  if (const auto given = port_of_successor(*node.state(), replacement); given && *given != port)
    result["notes"].push_back(fmt::format(
        "The brick cannot keep port {}, which is in use or outside its node's range. Open port {} in the firewall.",
        port, *given));
  return result;
}

}  // namespace voldfs::mgmt
