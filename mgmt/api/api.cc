#include "mgmt/api/api.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <future>

#include "brick/base/clock.h"
#include "brick/base/host.h"
#include "mgmt/member/backup.h"
#include "mgmt/host/brick_link.h"
#include "mgmt/host/brick_path.h"
#include "mgmt/host/brick_pids.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/distinct_series.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/host/listened_ports.h"
#include "mgmt/host/metrics.h"
#include "mgmt/state/options.h"
#include "mgmt/util/secret.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {

namespace {

constexpr auto kChangeWait = std::chrono::seconds(10);  // for others that this node makes
// A status takes a second at most, and uses it: a brick of a busy machine is not down.
constexpr int kStatusMs = 850, kAskPeerMs = 800;
constexpr uint32_t kBrickTimeoutMs = 650;
constexpr int64_t kFindPidsMinMs = 120;  // to find the processes of bricks that have used up that time
// Of all volumes less: whoever asked takes the answer apart and prints it within the same second.
constexpr size_t kBricksPrintedPerMs = 35, kPrintingMaxMs = 350;
constexpr auto kPeerSilent = std::chrono::milliseconds(250);  // after which a peer's bricks are asked themselves
constexpr int kValidateTimeoutMs = 3000;
constexpr int kMetricsTimeoutMs = 500;
constexpr size_t kSocketPathMax = 108;  // sun_path, unix(7)

// Commands that a user may give. Those of the state machine that nodes give each other are not among them.
const std::set<std::string, std::less<>> kUserCommands = {
    "volume-create", "volume-start", "volume-stop",      "volume-delete", "volume-set",  "volume-reset",
    "volume-rename", "peer-remove",  "peer-set-address", "peer-set-role", "webhook-add", "webhook-remove"};

Json refusal(std::string sentence) { return {{"ok", false}, {"error", std::move(sentence)}}; }

// What a status leaves of its second, with one volume in it or with all of them.
int printing_ms(const ClusterState& state, const std::optional<std::string>& volume) {
  size_t bricks = 0;
  for (const auto& [name, each] : state.volumes) bricks += volume ? 0 : each->map.bricks.size();
  return static_cast<int>(std::min(bricks / kBricksPrintedPerMs, kPrintingMaxMs));
}

// Adds to their entries in `bricks` what those say that answer before `until_ms` (CLOCK_BOOTTIME).
void add_answers(const std::vector<BrickContact>& asked, int64_t until_ms, Json& bricks) {
  const auto answers = ask_bricks(asked, static_cast<uint32_t>(std::max<int64_t>(until_ms - boottime_ms(), 0)));
  for (size_t i = 0; i < asked.size(); ++i)
    if (answers[i].value("online", false)) bricks[asked[i].brick.id.uuid()].update(answers[i]);
}

// Of a brick that has not answered, and has a process or may have one.
void mark_unsure(const std::string& path, const BrickPids& pids, Json& entry) {
  entry["unsure"] = true;
  const auto pid = pids.find(path);
  if (pid == pids.end()) {
    entry.emplace("trouble",
                  "The brick directory " + path + " could not be looked at in time: does a disk of this node hang?");
    return;
  }
  entry["pid"] = *pid->second;
  entry.emplace("trouble", "Process " + std::to_string(*pid->second) + " serves the brick " + path +
                               " and has not answered in time: it is starting, or the machine is busy, or it hangs.");
}

}  // namespace

// {..., again}: what comes of an earlier try is not known to the caller, who may have given the command once: voldctl
// tries by itself. A refusal that is not the log's own answer then does not tell that nothing has changed.
Json Api::after_earlier_try(const Json& request, Json result) const {
  const auto id = Id::parse(request.value("id", ""));
  const bool again = request.value("again", false);
  if (!again || result.value("ok", false) || (id && node_.state()->result_of(*id))) return result;
  if (!result.value("in_doubt", false))
    result["error"] =
        "The answer to an earlier try was lost: this has happened, or happens yet, or not, on all nodes alike. The "
        "last try: " +
        result.value("error", "");
  result["in_doubt"] = true;
  return result;
}

Json Api::change(const Json& request) {
  Json command = request;
  command.erase("again");
  return after_earlier_try(request, change_once(command));
}

Json Api::change_once(const Json& command) {
  const std::string op = command.at("op");
  if (!kUserCommands.contains(op)) return refusal("There is no command \"" + op + "\".");
  if (op == "webhook-add") {
    if (auto known = parse_webhook_url(command.value("url", "")); !known) return refusal(known.error());
  }
  if (!changes_.try_acquire_for(kChangeWait))
    return refusal("Too many changes at once on this node. Nothing was changed; try again in a moment.");
  struct Slot {
    decltype(changes_)& changes;
    ~Slot() { changes.release(); }
  } const slot{changes_};
  // A retry of what has been done already is not planned anew: the brick would be in its own way.
  const auto id = Id::parse(command.at("id").get<std::string>());
  if (const auto state = node_.state(); id) {
    if (const Json* before = state->result_of(*id)) return *before;
  }
  fault_point("change.begin");
  if (op == "volume-create") {
    const auto planned = plan_create(command);
    fault_point("create.planned");
    return planned ? node_.commit(*planned) : refusal(planned.error());
  }
  // What this node's state refuses may be right by the leader's, which is newer: the log's own check decides.
  ClusterState trial = *node_.state();
  if (trial.apply(command).value("ok", false)) {
    if (auto within = check_limits(trial, command); !within) return refusal(within.error());
  }
  return op == "peer-set-address" ? set_address(command) : node_.commit(command);
}

// The node is moved next: whoever has not heard of it by then does not find it any more, and with two nodes nobody
// could tell. The peer itself is asked where it still is.
Json Api::set_address(const Json& command) {
  const auto before = node_.state();
  Json result = node_.commit(command);
  if (!result.value("ok", false)) return result;
  const auto id = Id::parse(command.value("peer", ""));
  const Peer* moving = id ? before->peer(*id) : nullptr;
  result["behind"] = node_.peers().await_version(result.value("version", uint64_t{0}), moving);
  return result;
}

// Ports from the lowest of these up that something else than a brick of the cluster has; none if they are all free.
std::vector<uint16_t> Api::busy_ports(const std::vector<uint16_t>& wanted) const {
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

// {force, bricks: [{path, port}]}: whether these may become the bricks of a new volume here. {returning: [...]}: what
// has become of former ones. Changes nothing.
Json Api::local_validate(const Json& request) const {
  if (request.contains("returning")) return look_for_bricks(request.at("returning"));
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

// Every node that is to hold a brick of the volume is asked once, all of them at once. What they say of unix sockets,
// busy ports, disks and their sizes goes into the command.
Explained<void> Api::ask_holders(const ClusterState& state, const Volume& volume, bool force, Json& command) const {
  std::map<Id, Json> bricks;  // by their peers
  for (const dht::BrickEntry& brick : volume.map.bricks)
    bricks[volume.owners.at(brick.id)].push_back({{"path", brick.path}, {"port", brick.port}});
  std::map<Id, std::future<Explained<Json>>> asked;
  for (auto& [id, its_bricks] : bricks) {
    const Json question = {{"force", force}, {"bricks", std::move(its_bricks)}};
    asked[id] = std::async(std::launch::async, [this, peer = state.peer(id), question]() -> Explained<Json> {
      if (peer->id == node_.identity().node) return local_validate(question);
      return node_.peers().call(*peer, "POST", "/v1/local/validate", question, kValidateTimeoutMs);
    });
  }
  std::string refused;
  std::map<std::string, std::string> run_dirs;
  std::map<std::string, Json> disks;  // {path: mount point}; none of a peer of an earlier version
  Json weights = Json::object();      // {peer: {path: weight}}; the same, and then of nobody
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

Explained<Json> Api::plan_create(const Json& command) const {
  const auto state = node_.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node_.why_nobody_leads());
  const bool force = command.value("force", false);
  Json planned = {{"id", command.at("id")},
                  {"op", "volume-create"},
                  {"volume", command.at("volume")},
                  {"volume_id", Id::random().uuid()},
                  {"secret", to_hex(random_bytes(32))},
                  {"created", static_cast<int64_t>(::time(nullptr))},
                  {"bricks", Json::array()}};
  for (const Json& text : command.at("bricks")) {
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
  // What is wrong with the command itself is said before what is wrong with the directories, and without asking
  // anybody; the log's own check decides.
  ClusterState trial = *state;
  if (const Json tried = trial.apply(planned); !tried.value("ok", false)) return explain(tried.value("error", ""));
  if (auto within = check_limits(trial, planned); !within) return explain(within.error());
  const VolumePtr volume = trial.volume(planned.at("volume").get<std::string>());
  if (const auto asked = ask_holders(*state, *volume, force, planned); !asked) return explain(asked.error());
  return planned;
}

// Each brick of this node is asked itself; what is known of one that does not answer is told all the same.
Json Api::local_bricks(const Only& only) const {
  const Id me = node_.identity().node;
  const auto state = node_.state();
  const int64_t until = boottime_ms() + kBrickTimeoutMs - printing_ms(*state, only);
  const auto troubles = reconciler_.troubles();
  Json bricks = Json::object();
  std::vector<BrickContact> started, silent;
  for (const auto& [name, volume] : state->volumes) {
    if (only && *only != name) continue;
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (volume->owners.at(brick.id) != me) continue;
      silent.push_back({volume->map.volume, volume->secret, brick});
      if (volume->map.started) started.push_back(silent.back());
      Json& entry = bricks[brick.id.uuid()] = {{"online", false}};
      if (const auto trouble = troubles.find(brick.id); trouble != troubles.end()) entry["trouble"] = trouble->second;
    }
  }
  const auto is_online = [&](const BrickContact& each) { return bricks[each.brick.id.uuid()].value("online", false); };
  add_answers(started, until, bricks);
  // Reading the kernel's table of locks holds up whoever locks a file on this machine meanwhile. So it is read only for
  // bricks that have not told their process themselves.
  std::erase_if(silent, is_online);
  std::vector<std::string> paths;
  for (const BrickContact& each : silent) paths.push_back(each.brick.path);
  const BrickPids pids = find_brick_pids(std::move(paths), std::max(until - boottime_ms(), kFindPidsMinMs));
  // A brick may be down because of its disk. That disk does not hang, for it has just answered.
  for (const BrickContact& each : silent) {
    const DiskHealth health = pids.contains(each.brick.path) ? disk_health(each.brick.path) : DiskHealth::kOk;
    if (health != DiskHealth::kOk) bricks[each.brick.id.uuid()].update(disk_status(each.brick.path, health));
  }
  std::erase_if(silent,
                [&](const BrickContact& each) { return pids.contains(each.brick.path) && !pids.at(each.brick.path); });
  add_answers(silent, until, bricks);  // those of stopped volumes have not been asked yet
  for (const BrickContact& each : silent)
    if (!is_online(each)) mark_unsure(each.brick.path, pids, bricks[each.brick.id.uuid()]);
  return bricks;
}

// A peer and its bricks. Of one that is silent the bricks may be alive all the same: they are asked themselves, without
// waiting for the peer to be given up.
Api::PeerStatus Api::peer_status(const ClusterState& state, const Peer& peer, const Only& only) const {
  const int printing = printing_ms(state, only);
  const int64_t until = boottime_ms() + kStatusMs - printing;
  auto called = std::async(std::launch::async, [&] {
    return node_.peers().call(peer, "GET", "/v1/local/bricks" + (only ? "?volume=" + *only : ""), nullptr,
                           kAskPeerMs - printing);
  });
  std::optional<Explained<Json>> answer;
  if (called.wait_for(kPeerSilent) == std::future_status::ready) answer = called.get();
  Json bricks = Json::object();
  if ((!answer || !*answer) && !(only && only->empty())) {
    const std::set<Id> self{peer.id};
    bricks = ask_by_id(contacts_of(state, only.value_or("all"), &self),
                       static_cast<uint32_t>(std::max<int64_t>(until - boottime_ms(), 1)));
  }
  if (!answer) answer = called.get();
  if (!*answer) return {false, std::move(bricks)};
  const Json its_own = (*answer)->value("bricks", Json::object());
  for (const auto& [id, told] : its_own.items()) {
    const bool online = bricks.contains(id) && bricks[id].value("online", false);
    if (!online || told.value("online", false)) bricks[id] = told;
  }
  return {true, std::move(bricks)};
}

// Every peer is asked at once, for one volume those that hold its bricks; one that does not answer is named.
Json Api::status(const Only& only) const {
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
  Json bricks = local_bricks(only), peers = Json::object(), missing = Json::array();
  peers[me.node.uuid()] = {{"connected", true}};
  for (auto& [peer, future] : answers) {
    PeerStatus answer = future.get();
    peers[peer->id.uuid()] = {{"connected", answer.connected}};
    if (!answer.connected) missing.push_back(peer->name);
    bricks.update(answer.bricks);
  }
  return {{"bricks", std::move(bricks)}, {"peers", std::move(peers)}, {"missing", std::move(missing)}};
}

std::string Api::metrics() const {
  const auto state = node_.state();
  const ConsensusStatus log = node_.log().status();
  const Json bricks = local_bricks(std::nullopt);
  size_t online = 0;
  for (const auto& [id, brick] : bricks.items()) online += brick.value("online", false);
  size_t faulty = 0;
  for (const auto& [id, brick] : bricks.items()) faulty += brick.value("disk", "ok") != "ok";
  std::string text;
  const auto gauge = [&](const char* name, const char* help, auto value) {
    text += std::string("# HELP ") + name + " " + help + "\n# TYPE " + name + " gauge\n" + name + " " +
            std::to_string(value) + "\n";
  };
  gauge("voldfs_mgmt_quorum", "Whether a majority of the cluster is in contact.", log.leader != 0);
  gauge("voldfs_mgmt_leading", "Whether this node leads the cluster.", log.leading);
  gauge("voldfs_mgmt_log_last_index", "Last entry of the log.", log.last_index);
  gauge("voldfs_mgmt_log_applied_index", "Last entry applied to the state.", log.applied);
  gauge("voldfs_mgmt_snapshots", "Snapshots of the state that this daemon has made.", log.snapshots);
  gauge("voldfs_mgmt_snapshot_seconds", "How long the last of them took, from the state to the disk.",
        static_cast<double>(log.snapshot_us) / 1e6);
  gauge("voldfs_mgmt_state_version", "Version of the cluster state.", state->version);
  gauge("voldfs_mgmt_peers", "Peers in the cluster.", state->peers.size());
  gauge("voldfs_mgmt_volumes", "Volumes in the cluster.", state->volumes.size());
  gauge("voldfs_mgmt_bricks", "Bricks of this node.", bricks.size());
  gauge("voldfs_mgmt_bricks_online", "Bricks of this node that are being served.", online);
  gauge("voldfs_mgmt_bricks_disk_faulty", "Bricks of this node whose disk is read-only or has failed.", faulty);
  std::vector<std::string> texts = local_metrics(kMetricsTimeoutMs);
  texts.insert(texts.begin(), text);
  return merge_expositions(with_distinct_series(std::move(texts)));
}

}  // namespace voldfs::mgmt
