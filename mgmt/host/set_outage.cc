#include "mgmt/host/set_outage.h"

#include <fmt/format.h>

#include <functional>

#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

namespace {

constexpr const char* kStartReplicas =
    "Start the servers of the offline replicas. If a server is already running, start the brick there: voldctl brick "
    "start PATH";
constexpr const char* kOpenReplicaPorts = "Check the network, and open the brick ports between the servers.";

std::vector<std::string> replica_names(const dht::BrickEntry& brick, const std::function<bool(const Id&)>& is_wanted) {
  std::vector<std::string> names;
  for (const ReplicaEntry& replica : brick.replicas) {
    if (is_wanted(replica.id)) names.push_back(name_of(replica));
  }
  return names;
}

SetOutage outage_with_primary(const std::string& volume, const dht::BrickEntry& brick, const SetStatus& set) {
  const auto cut_off = replica_names(brick, [&](const Id& id) {
    return id != set.primary.id && set.report(id).answers() && !set.primary.peer(id).reachable;
  });
  const auto lacking =
      replica_names(brick, [&](const Id& id) { return set.primary.peer(id).state == status::PeerState::kAway; });
  const std::string follow = "To show the progress: voldctl volume heal " + volume + " info";
  for (const ReplicaEntry& replica : brick.replicas) {
    const status::Peer peer = set.primary.peer(replica.id);
    if (!peer.reachable || (peer.state != status::PeerState::kHealing && peer.state != status::PeerState::kCatchingUp))
      continue;
    if (peer.heal->error.empty())
      return {fmt::format("the heal of {}, which has about {} items left.", name_of(replica), peer.items_pending),
              follow};
    return {fmt::format("the heal of {}, which is failing: {}", name_of(replica), printable(peer.heal->error)),
            "Fix the cause. The heal is retried automatically."};
  }
  if (!cut_off.empty())
    return {fmt::format("a connection from its primary to {}.", fmt::join(cut_off, " or ")), kOpenReplicaPorts};
  const auto others = std::ranges::count(*set.primary.peers, status::PeerState::kInSync, &status::Peer::state);
  if (lacking.empty() || static_cast<uint64_t>(others) + 1 >= set.primary.view->min_in_sync)
    return {"its primary to finish starting.", follow};
  return {fmt::format("{}, because it requires {} copies in sync.", fmt::join(lacking, " or "),
                      set.primary.view->min_in_sync),
          fmt::format("{}. To continue with a single copy until then: voldctl volume min-in-sync {} 1", kStartReplicas,
                      volume)};
}

SetOutage outage_without_primary(const dht::BrickEntry& brick, const SetStatus& set, const status::View& view) {
  const auto silent = replica_names(brick, [&](const Id& id) { return !set.report(id).answers(); });
  const auto candidates = replica_names(brick, [&](const Id& id) {
    const status::Replica report = set.report(id);
    return view.in_sync.contains(id) && report.answers() && report.condition != status::Condition::kUnusable &&
           !report.rolled_back;
  });
  if (candidates.empty()) {
    const auto current = replica_names(brick, [&](const Id& id) { return view.in_sync.contains(id); });
    return {
        fmt::format("a usable replica with the newest data, which was on {}.", fmt::join(current, " and ")),
        fmt::format("{}. If the replicas are permanently lost, see: voldctl volume promote --help", kStartReplicas)};
  }
  if (!silent.empty() && std::ranges::any_of(set.reports, &status::Replica::rolled_back))
    return {fmt::format("{}, because a replica that was rolled back can vote only when all other replicas are online.",
                        fmt::join(silent, " and ")),
            kStartReplicas};
  if (!silent.empty() &&
      std::ranges::count(set.reports, status::Condition::kLostCache, &status::Replica::condition) != 0)
    return {fmt::format("{}, which may have changes that the other replicas lost in a power failure.",
                        fmt::join(silent, " and ")),
            "The set stops waiting automatically after 30 seconds."};
  return {"the election of a primary, which takes a few seconds.",
          fmt::format("If this persists, the replicas cannot reach each other. {}", kOpenReplicaPorts)};
}

}  // namespace

SetOutage SetOutage::of(const std::string& volume, const dht::BrickEntry& brick, const status::Bricks& bricks) {
  const SetStatus set = SetStatus::of(brick, bricks);
  const status::View view = set.newest_view();
  const auto is_voter = [&](const Id& id) { return view.voters.empty() || view.voters.contains(id); };
  const auto missing = replica_names(brick, [&](const Id& id) {
    return is_voter(id) && (!set.report(id).answers() || bricks.of(id).has_faulty_disk());
  });
  const size_t voters = replica_names(brick, is_voter).size();
  const size_t needed = set.primary.answers() ? (voters + 1) / 2 : voters / 2 + 1;
  if (voters - missing.size() < needed)
    return {
        fmt::format(
            "a quorum, which requires {} of its {} replicas. These replicas are offline or have a faulty disk: {}.",
            needed, voters, fmt::join(missing, ", ")),
        fmt::format("{}. If the replicas are permanently lost, see: voldctl volume promote --help", kStartReplicas)};
  if (view.voters.empty())
    return {"a replica that has its files. The replicas that are online are empty.",
            "Start the other replicas, and check that their disks are mounted."};
  return set.primary.answers() ? outage_with_primary(volume, brick, set) : outage_without_primary(brick, set, view);
}

}  // namespace voldfs::mgmt
