#include "mgmt/api/kept_port.h"

#include <fmt/format.h>

#include "mgmt/state/interim_replica.h"
#include "mgmt/util/fault_point.h"

namespace voldfs::mgmt {

namespace {

// Nothing if `state` does not list the new replica of `replacement`.
std::optional<uint16_t> port_of_successor(const ClusterState& state, const ReplaceReplica& replacement) {
  const VolumePtr volume = state.volume(replacement.volume);
  if (!volume) return std::nullopt;
  for (const BrickInstance& each : instances_of(volume->map)) {
    if (replacement.bricks.at(0).id == each.id) return each.port;
  }
  return std::nullopt;
}

}  // namespace

std::vector<Json> entries_keeping_port(const ClusterState& state, const ReplaceReplica& replacement,
                                       const std::string& id, uint16_t port) {
  ReplaceReplica interim = replacement, last = replacement;
  NewBrick& place = interim.bricks.at(0);
  last.old = place.id = interim_id(Id::random(), port);
  // An older voldmgmt knows no interim replicas. But it waits for a brick's mount point, and this cannot become that.
  place.disk = place.path + "/(reset-brick is not finished)";
  ++last.map_version;
  const std::string owner = place.peer.uuid();
  interim.busy.ensure()[owner].push_back(port);  // it is free if the old replica is an interim one
  if (const Peer* peer = state.peer(place.peer)) {
    for (uint16_t lower = peer->brick_port_first; lower < port; ++lower) last.busy.ensure()[owner].push_back(lower);
  }
  std::vector<Json> entries = {new_command(interim), new_command(last, id)};
  ClusterState trial = state;
  for (const Json& entry : entries) trial.apply(entry);
  if (port_of_successor(trial, replacement) != port) entries.assign(1, new_command(replacement, id));
  return entries;
}

Json commit_keeping_port(Node& node, const ReplaceReplica& replacement, const std::string& id, uint16_t port) {
  const std::vector<Json> entries = entries_keeping_port(*node.state(), replacement, id, port);
  Json result = node.commit(entries.front());
  if (entries.size() > 1 && result.value("ok", false)) {
    fault_point("reset.interim");
    result = node.commit(entries.back());
    if (!result.value("ok", false))
      result["error"] =
          "The old replica was removed, but the new one could not be added. The brick stays offline until you "
          "repeat this command successfully. The error was: " +
          result.value("error", "");
  }
  // An earlier try of the same command may have overtaken this one.
  if (auto done = node.result_of(id); done && done->value("ok", false)) result = std::move(*done);
  if (const auto given = port_of_successor(*node.state(), replacement); given && *given != port)
    result["notes"].push_back(fmt::format(
        "The brick cannot keep port {}, which is in use or outside the server's port range. Open port {} in the "
        "firewall.",
        port, *given));
  return result;
}

}  // namespace voldfs::mgmt
