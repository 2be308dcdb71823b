#include "mgmt/host/set_outage.h"

#include <fmt/format.h>

#include <functional>

#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

namespace {

constexpr const char* kStartReplicas = "Start their servers. Where a server runs: voldctl brick start PATH";
constexpr const char* kOpenReplicaPorts = "Check the network, and open the bricks' ports between the servers.";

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
  const std::string follow = "To follow it: voldctl volume heal " + volume + " info";
  for (const ReplicaEntry& replica : brick.replicas) {
    const status::Peer peer = set.primary.peer(replica.id);
    if (!peer.reachable || (peer.state != status::PeerState::kHealing && peer.state != status::PeerState::kCatchingUp))
      continue;
    if (peer.heal->error.empty())
      return {fmt::format("the heal of {}, with about {} items left.", name_of(replica), peer.items_pending), follow};
    return {fmt::format("the heal of {}, which fails: {}", name_of(replica), printable(peer.heal->error)),
            "Remove the cause. The heal is tried again by itself."};
  }
  if (!cut_off.empty())
    return {fmt::format("a connection from its primary to {}.", fmt::join(cut_off, " or ")), kOpenReplicaPorts};
  const auto others = std::ranges::count(*set.primary.peers, status::PeerState::kInSync, &status::Peer::state);
  if (lacking.empty() || static_cast<uint64_t>(others) + 1 >= set.primary.view->min_in_sync)
    return {"its primary to finish starting.", follow};
  return {
      fmt::format("{}, because it needs {} copies in sync.", fmt::join(lacking, " or "), set.primary.view->min_in_sync),
      fmt::format("{}. To serve with one copy meanwhile: voldctl volume min-in-sync {} 1", kStartReplicas, volume)};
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
    return {fmt::format("a usable copy with the newest files, which were on {}.", fmt::join(current, " and ")),
            fmt::format("{}. If they are lost for good: voldctl volume promote --help", kStartReplicas)};
  }
  if (!silent.empty() && std::ranges::any_of(set.reports, &status::Replica::rolled_back))
    return {fmt::format("{}, because a replica that was rolled back votes only when all others answer.",
                        fmt::join(silent, " and ")),
            kStartReplicas};
  if (!silent.empty() &&
      std::ranges::count(set.reports, status::Condition::kLostCache, &status::Replica::condition) != 0)
    return {fmt::format("{}, which may have changes that the others lost in a power cut.", fmt::join(silent, " and ")),
            "It goes on by itself after half a minute."};
  return {"the election of a primary, which takes a few seconds.",
          fmt::format("If this lasts, the replicas cannot reach each other. {}", kOpenReplicaPorts)};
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
    return {fmt::format("a majority: it needs {} of its {} replicas, and lacks {}.", needed, voters,
                        fmt::join(missing, ", ")),
            fmt::format("{}. If they are lost for good: voldctl volume promote --help", kStartReplicas)};
  if (view.voters.empty())
    return {"a replica that has its files: those that answer are blank.",
            "Start the other replicas, and check that their disks are mounted."};
  return set.primary.answers() ? outage_with_primary(volume, brick, set) : outage_without_primary(brick, set, view);
}

}  // namespace voldfs::mgmt
