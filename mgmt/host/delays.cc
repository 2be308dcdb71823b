#include "mgmt/host/delays.h"

#include <fmt/format.h>

#include "mgmt/host/examine.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {
namespace {

constexpr int64_t kReplicaWaitMs = 3'000;
constexpr int64_t kRequestWaitMs = 7'000;  // longer than a silent mount's grants can hold a request up
constexpr const char* kCheckLink =
    "Check the speed, the MTU and the cable of its server's network interface (ethtool, ping -M do -s SIZE).";
constexpr const char* kCheckDisk =
    "Check its disk (dmesg, iostat -x, smartctl), and the load and the network of its server.";

// The addresses of the clients whose network path to the serving brick drops large frames.
std::set<std::string> hosts_losing_frames(const status::Brick& serving) {
  std::set<std::string> hosts;
  for (const status::Client& client : *serving.clients)
    if (client.loses_frames) hosts.insert(client.address);
  return hosts;
}

// `subject` names the brick or replica, and ends with a space.
void examine_paths(const std::string& volume, const BrickInstance& brick, const std::string& subject,
                   const SetStatus& set, const status::Brick& live, Json& findings) {
  if (live.replica->misses_mounts)
    findings.push_back(finding(
        "warning", "ports", subject + "has handed over the primary role, because mounts cannot reach it.",
        fmt::format(
            "Check its server's connection to the client network, including the MTU, and open port {} to the clients.",
            brick.port)));
  const std::set<std::string> losing = hosts_losing_frames(live);
  if (!losing.empty())
    findings.push_back(finding(
        "error", "ports",
        printable(fmt::format("{}cannot exchange large packets with {}, so reads and writes from those clients hang.",
                              subject, fmt::join(losing, ", "))),
        "Check the MTU of the network interfaces at both ends, and of the switches between them (ping -M do -s "
        "SIZE)."));
  std::set<std::string> hosts = brick.id == set.primary.id ? hosts_without_primary(set) : std::set<std::string>();
  for (const std::string& host : losing) hosts.erase(host);
  if (hosts.empty()) return;
  findings.push_back(finding(
      "error", "ports",
      printable(fmt::format("{}is the primary, but mounts on {} cannot reach it.", subject, fmt::join(hosts, ", "))),
      fmt::format("Open port {} to these clients. Until then, hand over the primary role to another replica: voldctl "
                  "volume hand-over {} {}",
                  brick.port, volume, name_of(brick))));
}

}  // namespace

std::vector<Delay> delays_in(const dht::BrickEntry& brick, const status::Bricks& bricks) {
  const status::Brick& serving = serving_entry(brick, bricks);
  std::vector<Delay> delays;
  for (const status::Peer& peer : *serving.replica->peers) {
    const char* const mend = peer.slow == status::Slowness::kLink ? kCheckLink : kCheckDisk;
    if (peer.wait_ms >= kReplicaWaitMs)
      delays.push_back(
          {peer.id, fmt::format("is slow, and has kept clients waiting for {} s.", peer.wait_ms / 1000), mend, true});
    else if (!peer.slow.word.empty())
      delays.push_back(
          {peer.id, fmt::format("has a much slower {} than the other replicas.", printable(peer.slow.word)), mend});
  }
  if (*serving.longest_request_ms >= kRequestWaitMs && std::ranges::none_of(delays, &Delay::holds_up_clients))
    delays.push_back({serving.replica->answers() ? serving.replica->id : brick.id,
                      fmt::format("is slow. A request has been waiting for {} s.", *serving.longest_request_ms / 1000),
                      kCheckDisk, true});
  for (const ReplicaEntry& replica : brick.replicas) {
    if (bricks.of(replica.id).replica->reads_slowly && std::ranges::count(delays, replica.id, &Delay::instance) == 0)
      delays.push_back({replica.id, "has a disk on which reads have become slow.", kCheckDisk});
  }
  return delays;
}

std::set<std::string> hosts_without_primary(const SetStatus& set) {
  std::set<std::string> hosts;
  if (!set.primary.serves) return hosts;
  for (const status::Replica& replica : set.reports)
    hosts.insert(replica.searching_hosts.begin(), replica.searching_hosts.end());
  for (const std::string& host : set.primary.searching_hosts) hosts.erase(host);
  return hosts;
}

Json examine_delays(const ClusterState& state, const status::Bricks& bricks) {
  Json findings = Json::array();
  for (const auto& [name, volume] : state.volumes) {
    for (const dht::BrickEntry& whole : volume->map.bricks) {
      const std::vector<Delay> delays = delays_in(whole, bricks);
      const SetStatus set = SetStatus::of(whole, bricks);
      for (const BrickInstance& brick : instances_of(whole)) {
        const std::string subject =
            fmt::format("{} {} of volume {} ", brick.is_replica ? "Replica" : "Brick", name_of(brick), name);
        if (const auto delay = std::ranges::find(delays, brick.id, &Delay::instance); delay != delays.end())
          findings.push_back(
              finding(delay->holds_up_clients ? "error" : "warning", "bricks", subject + delay->what, delay->mend));
        examine_paths(name, brick, subject, set, bricks.of(brick.id), findings);
      }
    }
  }
  return findings;
}

}  // namespace voldfs::mgmt
