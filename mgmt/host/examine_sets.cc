#include "mgmt/host/examine_sets.h"

#include <fmt/format.h>

#include "mgmt/host/conversion.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/set_outage.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

namespace {

// Null: all is well.
Json replica_finding(const std::string& volume, const SetStatus& set, const ReplicaEntry& replica) {
  const std::string name = name_of(replica), follow = "To follow it: voldctl volume heal " + volume + " info";
  const auto say = [&](const char* severity, const std::string& what, const std::string& mend) {
    return finding(severity, "bricks", fmt::format("Replica {} of volume {} {}", name, volume, what), mend);
  };
  if (replica.is_leaving) return say("warning", "is leaving, once the rest of its set is in sync.", follow);
  if (replica.id == set.primary.id) return nullptr;
  if (set.is_superseded(replica.id))
    return say("error", "was left behind by a forced promotion, and is not healed.",
               fmt::format("voldctl volume reset-brick {0} {1} start; move its directory aside; then: voldctl volume "
                           "reset-brick {0} {1} {1} commit",
                           volume, name));
  const status::Peer peer = set.primary.peer(replica.id);
  if (!peer.reachable)
    return say(
        "error", "cannot be reached by its primary.",
        fmt::format("Bring it back. If it is lost: voldctl volume replace-brick {} {} HOST:/PATH start", volume, name));
  if (replica.is_witness || set.primary.view->in_sync.contains(replica.id)) return nullptr;
  if (!peer.heal->error.empty())
    return say("error", "cannot be healed: " + printable(peer.heal->error),
               "Remove the cause. The heal is tried again by itself.");
  return say("warning", "is not in sync yet.", follow);
}

void examine_set(const std::string& volume, const dht::BrickEntry& brick, const status::Bricks& bricks,
                 Json& findings) {
  const std::string subject = fmt::format("The replica set of {} in volume {}", name_of(brick), volume);
  const std::string info = "voldctl volume heal " + volume + " info";
  const SetStatus set = SetStatus::of(brick, bricks);
  if (!set.primary.serves) {
    const SetOutage outage = SetOutage::of(volume, brick, bricks);
    findings.push_back(
        finding("error", "bricks", subject + " does not serve its files. It waits for " + outage.awaited, outage.mend));
  }
  if (!set.has_current_primary()) return;  // without one, no replica can be healed or replaced
  for (const ReplicaEntry& replica : brick.replicas) {
    if (Json found = replica_finding(volume, set, replica); !found.is_null()) findings.push_back(std::move(found));
  }
  if (set.primary.verification->unrepaired() != 0)
    findings.push_back(finding(
        "error", "bricks",
        fmt::format("{} has copies that differ ({} not repaired).", subject, set.primary.verification->unrepaired()),
        "Choose the right copy. This lists them: " + info));
}

}  // namespace

Json examine_sets(const ClusterState& state, const status::Bricks& bricks) {
  Json findings = Json::array();
  for (const auto& [name, volume] : state.volumes) {
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (volume->map.started && !brick.replicas.empty()) examine_set(name, brick, bricks, findings);
    }
    if (std::ranges::none_of(volume->map.bricks, is_becoming_plain)) continue;
    if (const std::string mounts = list_mounts(volume->map, bricks); !mounts.empty())
      findings.push_back(finding("warning", "bricks", "Volume " + name + " waits for its switch to plain bricks.",
                                 "Unmount it on " + mounts + "."));
  }
  return findings;
}

}  // namespace voldfs::mgmt
