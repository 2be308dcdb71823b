#include "mgmt/control/watch.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/clock.h"
#include "mgmt/host/hung_disks.h"

namespace voldfs::mgmt {

namespace {

constexpr int64_t kPeriodMs = 1000;
constexpr int64_t kPatienceMs = 5000;     // with a brick that is to come up
constexpr int64_t kPeersPeriodMs = 3000;  // peers are asked over the network

}  // namespace

Watch::Watch(Node& node, Reconciler& reconciler, Events& events)
    : node_(node), reconciler_(reconciler), events_(events) {
  thread_.start("watch", [this] { run(); });
}

void Watch::run() {
  while (thread_.wait(kPeriodMs)) {
    const auto state = node_.state();
    if (state->cluster.is_none()) continue;
    look_at_bricks(*state);
    replicas_.look(*state);
    look_at_majority();
    look_at_place(*state);
    if (node_.leading()) tasks_.look(*state);
    if (!node_.leading()) {
      silent_.clear();
    } else if (boottime_ms() >= peers_next_ms_) {
      look_at_peers(*state);
      replace_lost_voter(*state);
      peers_next_ms_ = boottime_ms() + std::min<int64_t>(kPeersPeriodMs, node_.options().voter_lost_ms / 2);
    }
  }
}

void Watch::look_at_bricks(const ClusterState& state) {
  const Id me = node_.identity().node;
  const auto troubles = reconciler_.troubles();
  const BrickProcesses locks = BrickProcesses::look();
  std::vector<std::string> paths;
  for (const auto& [name, volume] : state.volumes)
    for (const BrickInstance& brick : volume->instances_on(me)) paths.push_back(brick.path);
  const std::set<std::string> hung = find_hung(paths);
  std::map<Id, Brick> now;
  for (const auto& [name, volume] : state.volumes) {
    for (const BrickInstance& brick : volume->instances_on(me)) {
      const auto known = bricks_.find(brick.id);
      if (known == bricks_.end() && !volume->should_run(brick)) continue;  // nobody waits for it
      if (hung.contains(brick.path)) {                               // a look at it would block this thread
        if (known != bricks_.end()) now.insert(*known);
        continue;
      }
      Brick seen = known == bricks_.end() ? Brick{boottime_ms(), false, false} : known->second;
      const bool was = std::exchange(seen.served, locks.process_of_brick(brick.path).has_value());
      const bool never_came =
          !seen.served && volume->should_run(brick) && boottime_ms() - seen.first_look_ms > kPatienceMs;
      Json data = {{"brick", brick.id.uuid()}, {"volume", name}, {"path", brick.path}};
      // A disk that has been unmounted has no fault, and is not back before the brick serves from it.
      const DiskHealth disk = disk_health(brick.path);
      if (disk != seen.disk && (disk != DiskHealth::kOk || seen.served)) {
        seen.disk = disk;
        Json change = data;
        change["disk"] = to_string(disk);
        events_.seen(disk == DiskHealth::kOk ? "brick.disk-ok" : "brick.disk-failed", std::move(change));
      }
      if (seen.served && std::exchange(seen.told, false)) {
        events_.seen("brick.up", data);
      } else if (!seen.told && ((was && !seen.served) || never_came)) {
        seen.told = true;
        data["expected"] = !volume->should_run(brick);
        if (const auto trouble = troubles.find(brick.id); trouble != troubles.end()) data["reason"] = trouble->second;
        events_.seen("brick.down", std::move(data));
      }
      if (seen.served || volume->should_run(brick)) now[brick.id] = seen;
    }
  }
  bricks_ = std::move(now);
}

void Watch::look_at_majority() {
  const bool led = node_.knowledge().led;
  const int before = std::exchange(majority_, led);
  if (before == led || (before == -1 && led)) return;
  events_.seen(led ? "quorum.regained" : "quorum.lost", Json::object());
}

// Other flags alone do not move a node: its peers would go on looking for it where it was.
void Watch::look_at_place(const ClusterState& state) {
  const Peer* me = state.peer(node_.identity().node);
  const NodeOptions& here = node_.options();
  const bool elsewhere =
      me && (me->address != here.address || me->api_port != here.api_port || me->raft_port != here.raft_port);
  if (elsewhere && !elsewhere_)
    spdlog::warn(
        "peers_look_elsewhere listen={}:{} raft_port={} known={}:{} known_raft_port={} mend=\"run voldctl doctor\"",
        here.address, here.api_port, here.raft_port, me->address, me->api_port, me->raft_port);
  elsewhere_ = elsewhere;
}

void Watch::look_at_peers(const ClusterState& state) {
  const auto missing = node_.peers().find_unreachable();
  const int64_t now = boottime_ms();
  for (const auto& [id, peer] : state.peers) {
    const bool silent = std::find(missing.begin(), missing.end(), peer.name) != missing.end();
    if (silent && silent_.try_emplace(id, Silence{now, peer.name}).second)
      events_.seen("peer.silent", {{"peer", peer.name}});
    if (!silent && silent_.erase(id)) events_.seen("peer.answers", {{"peer", peer.name}});
  }
  std::erase_if(silent_, [&](const auto& entry) { return !state.peers.contains(entry.first); });
}

void Watch::replace_lost_voter(const ClusterState& state) {
  const int64_t long_ago = boottime_ms() - node_.options().voter_lost_ms;
  const Peer* lost = nullptr;
  const Peer* standby = nullptr;
  for (const auto& [id, peer] : state.peers) {
    if (state.retired.contains(peer.voter)) continue;
    const auto silence = silent_.find(id);
    if (peer.role == PeerRole::kVoter && silence != silent_.end() && silence->second.since_ms <= long_ago && !lost)
      lost = &peer;
    if (peer.role == PeerRole::kStandby && silence == silent_.end() && !standby) standby = &peer;
  }
  if (!lost || !standby) return;
  spdlog::warn("voter_replaced lost={} standby={} reason=\"it has been silent for {} s\"", lost->name, standby->name,
               node_.options().voter_lost_ms / 1000);
  const Json done = node_.commit_here(new_command(VoterReplace{lost->id, standby->id}));
  if (!done.value("ok", false)) spdlog::warn("voter_not_replaced reason=\"{}\"", done.value("error", ""));
}

}  // namespace voldfs::mgmt
