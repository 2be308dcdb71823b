#include "mgmt/api/status_handler.h"

#include <algorithm>
#include <future>

#include "brick/base/clock.h"
#include "brick/base/disk/write_protection.h"
#include "brick/base/text/json_input.h"
#include "mgmt/api/replies.h"
#include "mgmt/host/brick_link.h"
#include "mgmt/host/brick_pids.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/task_status.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

namespace {

// The timeouts use most of the second, so that a brick on a busy machine is not reported as down.
constexpr int kStatusMs = 800;
constexpr uint32_t kBrickTimeoutMs = 650;
constexpr int64_t kFindPidsMinMs = 120;                       // for finding the processes of bricks that have timed out
constexpr auto kPeerSilent = std::chrono::milliseconds(250);  // after this, a peer's bricks are asked directly
constexpr uint32_t kAskClientsMs = 800;
constexpr size_t kBricksPrintedPerMs = 35, kPrintingMaxMs = 350;

// The part of the second that the client needs to parse and print the status of all volumes.
int printing_ms(const ClusterState& state, const std::optional<std::string>& volume) {
  size_t bricks = 0;
  for (const auto& [name, each] : state.volumes) bricks += volume ? 0 : each->owners.size();
  return static_cast<int>(std::min(bricks / kBricksPrintedPerMs, kPrintingMaxMs));
}

// Asks the bricks, and adds the answers that arrive before `until_ms` (CLOCK_BOOTTIME) to their entries in `bricks`.
void add_answers(const std::vector<BrickContact>& asked, int64_t until_ms, status::Bricks& bricks) {
  for (auto& [id, answer] : ask_bricks(asked, static_cast<uint32_t>(std::max<int64_t>(until_ms - boottime_ms(), 0)))) {
    if (!answer.trouble.has_value()) answer.trouble = bricks[id].trouble;
    if (answer.online) bricks[id] = std::move(answer);
  }
}

// Completes the entry of a brick that has not answered, but has a process or may have one.
void mark_unsure(const std::string& path, const BrickPids& pids, status::Brick& entry) {
  entry.unsure = true;
  if (pids.contains(path)) entry.pid = pids.at(path).value_or(0);
  if (entry.trouble.has_value()) return;
  entry.trouble =
      entry.pid.has_value()
          ? "Process " + std::to_string(*entry.pid) + " serves the brick " + path +
                ", but did not respond in time. It may be starting or hung, or the server may be busy."
          : "The brick directory " + path + " could not be accessed in time. A disk of this server may be hung.";
}

}  // namespace

HttpReply StatusHandler::get_status(const ApiRequest& request) {
  const auto only = request.query("volume");
  fault_point("status.begin");
  const std::string live = statuses_.run({node_.state(), only}, [&] { return dump_json(cluster_status(only)); }).get();
  return {200, "{\"known\":" + known_field(node_).dump() + ",\"state\":" + state_field(request, *node_.state()) +
                   ",\"status\":" + live + "}\n"};
}

HttpReply StatusHandler::get_clients(const ApiRequest& request) const {
  const std::string volume = request.query("volume").value_or("all");
  const auto state = node_.state();
  return json_reply(
      {{"known", known_field(node_)}, {"bricks", ask_bricks(contacts_of(*state, volume), kAskClientsMs)}});
}

HttpReply StatusHandler::get_counters(const ApiRequest& request) const {
  const auto only = request.query("volume");
  const auto state = node_.state();
  const auto contacts =
      only && !state->volume(*only) ? std::vector<BrickContact>() : contacts_of(*state, only.value_or("all"));
  const status::Bricks bricks =
      ask_bricks(contacts, kBrickTimeoutMs - printing_ms(*state, only), BrickDetail::kCounters);
  return {200, "{\"known\":" + known_field(node_).dump() + ",\"state\":" + state_field(request, *state) +
                   ",\"bricks\":" + dump_json(bricks) + "}\n"};
}

HttpReply StatusHandler::get_task(const ApiRequest& request) const {
  const VolumePtr volume = node_.state()->volume(request.name);
  if (!volume) return error_reply(404, no_volume(request.name));
  if (!volume->map.task)
    return error_reply(404, "Volume " + request.name +
                                " has never had a task (a rebalance, or the removal or replacement of a brick).");
  const status::Bricks bricks = ask_bricks(contacts_of(*volume), kAskClientsMs);
  return json_reply(
      {{"known", known_field(node_)}, {"task", TaskStatus::of(volume->map, volume->task_notes, bricks).to_json()}});
}

HttpReply StatusHandler::get_local_bricks(const ApiRequest& request) const {
  return json_reply({{"bricks", local_bricks(request.query("volume"))}});
}

status::Bricks StatusHandler::local_bricks(const VolumeFilter& only) const {
  const Id me = node_.identity().node;
  const auto state = node_.state();
  const int64_t until = boottime_ms() + kBrickTimeoutMs - printing_ms(*state, only);
  const auto troubles = reconciler_.troubles();
  status::Bricks bricks;
  std::vector<BrickContact> started, silent;
  std::map<std::string, std::string> being_reset;  // flag files, by path
  for (const auto& [name, volume] : state->volumes) {
    if (only && *only != name) continue;
    for (const BrickInstance& brick : volume->instances_on(me)) {
      silent.push_back({volume->map.volume, volume->secret, brick});
      if (volume->map.started) started.push_back(silent.back());
      if (volume->offline.contains(brick.id)) being_reset[brick.path] = reconciler_.conf_path(brick.id);
      status::Brick& entry = bricks[brick.id.uuid()];
      if (const auto trouble = troubles.find(brick.id); trouble != troubles.end()) entry.trouble = trouble->second;
    }
  }
  const auto is_online = [&](const BrickContact& each) { return bricks.of(each.brick.id).online; };
  add_answers(started, until, bricks);
  // Reading /proc/locks blocks every process that locks a file meanwhile. So it is read only for silent bricks.
  std::erase_if(silent, is_online);
  std::vector<std::string> paths;
  paths.reserve(silent.size());
  for (const BrickContact& each : silent) paths.push_back(each.brick.path);
  BrickPids pids = find_brick_pids(std::move(paths), std::max(until - boottime_ms(), kFindPidsMinMs));
  // `reset-brick start` waits for the process, whose lock cannot be found on a failed disk.
  for (const auto& [path, flag_file] : being_reset) {
    if (pids.contains(path) && !pids.at(path)) pids[path] = process_with_flag_file(flag_file);
  }
  // A brick may be down because of its disk. That disk has just answered, so it does not hang.
  for (const BrickContact& each : silent) {
    const DiskHealth health = pids.contains(each.brick.path) ? disk_health(each.brick.path) : DiskHealth::kOk;
    if (health != DiskHealth::kOk) note_disk(each.brick.path, health, bricks[each.brick.id.uuid()]);
    if (pids.contains(each.brick.path) && is_write_protected(each.brick.path))
      bricks[each.brick.id.uuid()].write_protected = true;
  }
  std::erase_if(silent,
                [&](const BrickContact& each) { return pids.contains(each.brick.path) && !pids.at(each.brick.path); });
  add_answers(silent, until, bricks);  // the bricks of stopped volumes have not been asked yet
  for (const BrickContact& each : silent)
    if (!is_online(each)) mark_unsure(each.brick.path, pids, bricks[each.brick.id.uuid()]);
  return bricks;
}

// Asks the peers in parallel; for one volume, only those that hold its bricks. "missing" names the silent ones.
status::Cluster StatusHandler::cluster_status(const VolumeFilter& only) const {
  const auto state = node_.state();
  const Identity me = node_.identity();
  std::vector<std::pair<const Peer*, std::future<PeerStatus>>> answers;
  const VolumePtr volume = only ? state->volume(*only) : nullptr;
  const auto is_concerned = [&](const Id& peer) {
    return !volume || std::ranges::any_of(volume->owners, [&](const auto& owner) { return owner.second == peer; });
  };
  for (const auto& [id, peer] : state->peers) {
    if (id != me.node && is_concerned(id))
      answers.emplace_back(
          &peer, std::async(std::launch::async, [&, peer = &peer] { return peer_status(*state, *peer, only); }));
  }
  status::Cluster cluster{local_bricks(only), {{me.node.uuid(), {true}}}};
  for (auto& [peer, future] : answers) {
    PeerStatus answer = future.get();
    cluster.peers[peer->id.uuid()] = {answer.connected};
    if (!answer.connected) cluster.missing.push_back(peer->name);
    cluster.bricks.merge(answer.bricks);
  }
  return cluster;
}

// The bricks of a silent peer may be alive. They are asked directly while the request to the peer is still pending.
StatusHandler::PeerStatus StatusHandler::peer_status(const ClusterState& state, const Peer& peer,
                                                     const VolumeFilter& only) const {
  const int printing = printing_ms(state, only);
  const int64_t until = boottime_ms() + kStatusMs - printing;
  auto called = std::async(std::launch::async, [&] {
    return node_.peers().call(peer, "GET", "/v1/local/bricks" + (only ? "?volume=" + *only : ""), nullptr,
                              kStatusMs - printing);
  });
  std::optional<Explained<Json>> answer;
  if (called.wait_for(kPeerSilent) == std::future_status::ready) answer = called.get();
  status::Bricks bricks;
  if ((!answer || !*answer) && !(only && only->empty())) {
    const std::set<Id> self{peer.id};
    bricks = ask_bricks(contacts_of(state, only.value_or("all"), &self),
                        static_cast<uint32_t>(std::max<int64_t>(until - boottime_ms(), 1)));
  }
  if (!answer) answer = called.get();
  if (!*answer) return {false, std::move(bricks)};
  for (auto& [id, entry] : (*answer)->value("bricks", status::Bricks()))
    if (entry.online || !bricks.of(id).online) bricks[id] = std::move(entry);
  return {true, std::move(bricks)};
}

}  // namespace voldfs::mgmt
