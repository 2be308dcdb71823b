#include "tools/ctl/cluster/replicas/ok_to_stop.h"

#include <fmt/format.h>

#include "brick/base/text/user_text.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/peer_names.h"

namespace voldfs::ctl {
namespace {

bool may_run_on(const Json& brick, const status::Bricks& bricks, const std::string& node) {
  return std::ranges::any_of(instances_of(brick), [&](const Json& instance) {
    const status::Brick& live = live_in(bricks, instance);
    return instance.at("node") == node && (*live.unsure || live.online);
  });
}

Explained<std::string> node_named(const Place& place, const Reading& reading, const std::string& host) {
  if (const Json* peer = reading.from_maps ? nullptr : peer_of(place, reading, host)) return peer->value("name", "");
  for (const Json& volume : reading.state.at("volumes")) {
    for (const Json& instance : instances_in(volume.at("map"))) {
      if (instance.at("node") == host || instance.at("host") == host) return instance.value("node", "");
    }
  }
  return explain(quote_for_message(host) +
                 " is not a node of this cluster. To list the nodes, run: voldctl pool list.");
}

}  // namespace

std::string why_node_is_needed(const Json& brick, const status::Bricks& bricks, const std::string& node) {
  if (!may_run_on(brick, bricks, node)) return "";
  if (!brick.contains("replicas")) return host_and_path(brick) + " has the only copy of its files";
  const auto set = mgmt::SetStatus::of(instance_ids(brick), bricks);
  const status::Replica& primary = set.primary;
  const std::string subject = "set " + brick.at("ordinal").dump();
  if (!primary.serves) return subject + " is down, and may need this node to recover";
  if (primary.view->changing_voters) return subject + " is in the middle of adding or removing a replica";
  size_t voters = 0, copies = 0;
  std::vector<Id> stopping;
  for (const Json& replica : instances_of(brick)) {
    const Id id = instance_id(replica);
    if (replica.at("node") == node) stopping.push_back(id);
    const bool is_in_touch = set.report(id).view.has_value() && (id == primary.id || primary.peer(id).reachable);
    if (replica.at("node") == node || !is_in_touch || !primary.view->voters.contains(id)) continue;
    ++voters;
    if (id == primary.id || primary.peer(id).state == status::PeerState::kInSync) ++copies;
  }
  if (copies < primary.view->min_in_sync)
    return fmt::format("{} would keep {} of its copies in sync, and needs {}", subject, copies,
                       primary.view->min_in_sync);
  if (std::ranges::any_of(stopping, [&](const Id& id) { return set.may_have_only_sound_copy(id, stopping); }))
    return subject + " would be left only with copies that have unrepaired damage or that differ without a majority";
  // Of two voters, the primary goes on alone.
  if (primary.view->voters.size() > 2 && 2 * voters <= primary.view->voters.size())
    return fmt::format("{} would lose its quorum, with only {} of its {} votes left", subject, voters,
                       primary.view->voters.size());
  if (const auto broken = set.broken_links(stopping); !broken.empty())
    return subject + (broken.front().passes_small_frames
                          ? " would be left with replicas between which the network drops large packets"
                          : " would be left with replicas that cannot reach each other");
  return "";
}

Explained<Report> ok_to_stop(const Place& place, const std::string& host) {
  const auto reading = read_cluster(place, true);
  const auto node = reading ? node_named(place, *reading, host) : explain(reading.error());
  if (!node) return explain("volume ok-to-stop: " + node.error());
  Json reasons = Json::array();
  std::string lines;
  const Json& volumes = reading->state.at("volumes");
  for (const auto& [name, volume] : volumes.items()) {
    if (!volume.value("started", false)) continue;
    for (const Json& brick : volume.at("map").at("bricks")) {
      const std::string why = why_node_is_needed(brick, reading->status->bricks, *node);
      if (why.empty()) continue;
      reasons.push_back({{"volume", name}, {"ordinal", brick.at("ordinal")}, {"reason", why}});
      lines += fmt::format("  Volume {}: {}.\n", name, why);
    }
  }
  const bool is_ok = reasons.empty();
  Report report = report_of(*reading, *node + (is_ok ? " can be stopped.\n" : " cannot be stopped safely:\n") + lines,
                            {{"node", *node}, {"ok", is_ok}, {"reasons", std::move(reasons)}});
  // The replicas decide, so a missing voldmgmt matters only if it leaves volumes unknown.
  report.exit_code = reading->from_maps ? kExitPartial : kExitDone;
  if (!is_ok) report.exit_code = kExitFailed;
  return report;
}

}  // namespace voldfs::ctl
