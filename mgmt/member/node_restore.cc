#include <spdlog/spdlog.h>

#include <future>

#include "brick/base/host.h"
#include "mgmt/member/backup.h"
#include "mgmt/util/files.h"
#include "mgmt/member/node.h"

// Backups of the cluster's state, and going back to one.

namespace voldfs::mgmt {

namespace {

constexpr auto kBeginTimeout = std::chrono::seconds(15);
constexpr int kCatchUpMs = 700;
constexpr int kLookTimeoutMs = 3000;  // it is on disks that they look

// Nobody but `keep` has a vote any more: the others lost their log, or are to forget it.
void retire_others(ClusterState& state, const std::set<Id>& keep) {
  for (auto& [id, peer] : state.peers) {
    if (keep.contains(id)) continue;
    state.retired.insert(peer.voter);
    peer.role = PeerRole::kStandby;
  }
}

}  // namespace

Explained<Json> Node::backup() {
  const ConsensusStatus status = log_status();
  auto known = state();
  const Peer* leader = status.leader && !status.leading ? known->peer_of_voter(status.leader) : nullptr;
  if (leader) {
    const auto ping = call_peer(*leader, "GET", "/v1/local/ping", nullptr, kCatchUpMs);
    const uint64_t version = ping ? ping->value("version", uint64_t{0}) : 0;
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, std::chrono::milliseconds(kCatchUpMs), [&] { return state_->version >= version; });
    known = state_;
  }
  if (known->cluster.is_none()) return explain("There is nothing to be kept: " + why_nobody_leads({}));
  return backup_document(identity().name, known->to_json());
}

// What came of a command given before; nothing: it is not known.
std::optional<Json> Node::result_of(const std::string& command) const {
  const auto id = Id::parse(command);
  const auto known = state();
  const Json* result = id ? known->result_of(*id) : nullptr;
  return result ? std::optional(*result) : std::nullopt;
}

Explained<Json> Node::restore_backup(const Json& document, const std::string& as, const std::string& command) {
  if (const auto before = result_of(command)) return *before;
  if (!is_backup(document)) return explain("This is no backup made by `voldctl backup`.");
  auto backup = ClusterState::from_json(document.at("state"));
  if (!backup) return explain(backup.error());
  const auto known = state();
  const bool is_here = backup->cluster == known->cluster;
  if (is_here || (is_from_bricks(document) && (known->peers.size() > 1 || !known->volumes.empty()))) {
    const auto missing = look_for_returning(*backup);
    if (!missing) return explain(missing.error());
    auto result = is_here ? restore_here(*backup, command) : return_volumes(*backup, command);
    if (result && !missing->empty()) (*result)["away"] = *missing;
    return result;
  }
  if (known->peers.size() > 1 || !known->volumes.empty())
    return explain("The backup is of the cluster " + backup->cluster.uuid() + ", and this node is part of " +
                   known->cluster.uuid() + ", with " + std::to_string(known->peers.size()) + " peers and " +
                   std::to_string(known->volumes.size()) +
                   " volumes. Restore it on a node of its own cluster, or on a new one.");
  const bool is_own = backup->cluster == identity().cluster || is_from_bricks(document);
  if (is_own && !ask_majority().is_null())
    return explain(
        "Other nodes know the cluster's state, and this node gets it back from them by itself. To go back to the backup "
        "all the same, run this there.");
  return restore_anew(*backup, as, command);
}

// The nodes that are there look for their bricks of the backup. An error: a directory is another brick's by now. Else
// those that are missing, [HOST:/PATH]: their disks may be mounted later.
Explained<Json> Node::look_for_returning(const ClusterState& backup) const {
  const auto known = state();
  std::map<const Peer*, Json> bricks;
  for (const auto& [name, volume] : backup.volumes) {
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      const Peer* holder = known->peer(volume->owners.at(brick.id));
      if (!holder) holder = known->peer_named(brick.node);  // a backup made from bricks has ids of its own
      if (holder)
        bricks[holder].push_back(
            {{"path", brick.path}, {"brick", brick.id.uuid()}, {"made", volume->ready.contains(brick.id)}});
    }
  }
  std::map<const Peer*, std::future<Explained<Json>>> answers;
  for (const auto& [holder, its_bricks] : bricks) {
    answers[holder] =
        std::async(std::launch::async, [this, holder = holder, &its_bricks = its_bricks]() -> Explained<Json> {
          if (holder->id == identity().node) return look_for_bricks(its_bricks);
          return call_peer(*holder, "POST", "/v1/local/validate", {{"returning", its_bricks}}, kLookTimeoutMs);
        });
  }
  Json missing = Json::array();
  std::string taken;
  for (auto& [holder, future] : answers) {
    const auto answer = future.get();
    if (!answer) continue;
    for (const Json& path : answer->value("missing", Json::array()))
      missing.push_back(holder->name + ":" + path.get<std::string>());
    for (const Json& path : answer->value("taken", Json::array()))
      taken += (taken.empty() ? "" : ", ") + holder->name + ":" + path.get<std::string>();
  }
  if (taken.empty()) return missing;
  return explain("Nothing was changed: these directories are bricks of the backup, and other ones by now: " + taken +
                 ". If those are not needed, delete their volumes and move the directories away, and give the command "
                 "again.");
}

// The volumes, options and webhooks of the backup; the peers as they are now, beside those that only the backup knows
// and that hold bricks: as lost ones, whose place another node can take.
Explained<Json> Node::restore_here(const ClusterState& backup, const std::string& command) {
  const auto known = state();
  std::set<Id> needed, there;
  for (const auto& [name, volume] : backup.volumes) {
    for (const auto& [brick, owner] : volume->owners) needed.insert(owner);
  }
  ClusterState wanted = backup;
  wanted.peers.clear();
  wanted.retired.insert(known->retired.begin(), known->retired.end());
  for (const auto& [id, peer] : known->peers) there.insert(id);
  for (const auto& [id, peer] : backup.peers) {
    if (needed.contains(id)) wanted.peers[id] = peer;
  }
  Json peers = Json::array();  // which the addresses in the volumes' maps follow
  for (const auto& [id, peer] : known->peers) {
    wanted.peers[id] = peer;
    peers.push_back(peer_to_json(peer));
  }
  retire_others(wanted, there);
  return commit(new_command(
      "cluster-replace",
      {{"state", wanted.to_json()}, {"peers", std::move(peers)}, {"incarnation", Id::random().uuid()}}, command));
}

// The name of one that does not know all forms of commands, or does not say so; empty: there is none.
std::string Node::peer_of_older_commands() const {
  const auto known = state();
  const Id me = identity().node;
  for (const auto& [id, peer] : known->peers) {
    if (id == me || known->retired.contains(peer.voter)) continue;
    const auto answer = ping(peer, kCatchUpMs);
    if (!answer || answer->value("commands_format", 1u) < kCommandsFormat) return peer.name;
  }
  return "";
}

// Volumes that the cluster has deleted, beside those that it has: all of them or none. One alone comes back by a
// command that every version knows.
Explained<Json> Node::return_volumes(const ClusterState& backup, const std::string& command) {
  Json volumes = Json::object();
  for (const auto& [name, volume] : backup.volumes)
    volumes[name] = {{"map", volume->map.to_json()}, {"secret", volume->secret}, {"created", volume->created}};
  Json fields = {{"volumes", volumes}};
  if (volumes.size() == 1) {
    fields = volumes.front();
    fields["volume"] = volumes.begin().key();
  } else if (const std::string older = peer_of_older_commands(); !older.empty()) {
    return explain(
        "Nothing was changed: several volumes come back together only when all peers run this version of "
        "voldmgmt. Update it on " +
        older + " first, or start it there; or bring them back one by one, with a backup of each.");
  }
  fields["incarnation"] = Id::random().uuid();
  return commit(new_command("volume-return", std::move(fields), command));
}

// This node begins the cluster anew, with a log of its own in which the backup is the first entry.
Explained<Json> Node::restore_anew(const ClusterState& backup, const std::string& as, const std::string& command) {
  const Identity me = identity();
  const Peer* self_then = as.empty() ? backup.peer(me.node) : backup.peer_named(as);
  if (!self_then && !as.empty()) self_then = backup.peer_named(canonical_host(as));
  if (!self_then && as.empty()) self_then = backup.peer_named(me.name);
  if (!self_then) {
    std::string names;
    for (const auto& [id, peer] : backup.peers) names += (names.empty() ? "" : ", ") + peer.name;
    return explain("The backup has no peer " + (as.empty() ? me.name : as) +
                   ". Say with --as which one this node is to be: " + names + ".");
  }
  {
    const std::lock_guard change(change_log_);
    if (auto begun = begin_log_from(backup, *self_then, command); !begun) return explain(begun.error());
  }
  // Until this node shows it, not only until it is in the log: the next command is to see the new voters.
  std::unique_lock lock(mutex_);
  const bool done = wake_.wait_for(lock, kBeginTimeout, [&] { return state_->incarnation != backup.incarnation; });
  begun_by_.clear();
  if (!done)
    return explain(
        "The log has been begun anew, and the backup is not in it yet: look at `voldctl volume list` in a moment.");
  return Json{{"ok", true}, {"node", self_then->name}};
}

// The driver commits the first entry, when this node leads itself. REQUIRES: change_log_ is held.
Explained<void> Node::begin_log_from(ClusterState state, const Peer& self, const std::string& command) {
  Identity me = identity();
  me.node = self.id;
  me.name = self.name;
  me.cluster = state.cluster;
  me.incarnation = Id::random();
  me.voter = random_voter();
  me.standing = Identity::Standing::kNew;
  me.contacts.clear();
  me.contact_api_ports.clear();
  retire_others(state, {me.node});
  close_log();
  if (auto aside = set_log_aside("former"); !aside) return aside;
  // First, for if the daemon ends before the log has it.
  const std::string copy = options_.conf_dir + "/state.json";
  if (auto kept = write_document(copy, {{"node", me.node.uuid()}, {"state", state.to_json()}}, 0600); !kept)
    return kept;
  if (auto saved = save(me); !saved) return saved;
  const uint64_t version = state.version;
  {
    const std::lock_guard lock(mutex_);
    identity_ = me;
    begun_by_ = command;
    state_ = std::make_shared<const ClusterState>(std::move(state));
  }
  if (auto opened = open_log(); !opened) return opened;
  spdlog::warn("cluster_begun_anew cluster={} node={} version={}", me.cluster.uuid(), me.name, version);
  return {};
}

}  // namespace voldfs::mgmt
