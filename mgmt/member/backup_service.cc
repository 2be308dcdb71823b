#include "mgmt/member/backup_service.h"

#include <algorithm>
#include <future>
#include <map>
#include <set>

#include "brick/base/host.h"
#include "mgmt/member/backup.h"
#include "mgmt/state/volume_edits.h"

namespace voldfs::mgmt {

namespace {

constexpr auto kBackupCatchUpTimeout = std::chrono::milliseconds(700);
constexpr int kFindBricksTimeoutMs = 3000;  // the peers read their disks
constexpr auto kFirstEntryTimeout = std::chrono::seconds(15);

// `found`: what look_for_bricks() has returned.
Explained<void> keep_growth_of_bricks(ClusterState& backup, const Json& found, const ClusterState& known) {
  for (const Json& document : found.value("grown", Json::object())) {
    const auto map = dht::VolumeMap::parse(document.dump());
    if (!map) return explain(map.error());
    if (auto kept = keep_growth(backup, *map, known); !kept) return kept;
    keep_snapshots(backup, *map, found.value("servers_keys", Json::object()).value(map->volume.uuid(), ""));
    keep_named_keys(backup, *map);
  }
  return {};
}

// Whether the brick that was `asked` for at `path` is still there in `backup`. The other bricks may have told since
// that it was removed or replaced.
bool is_still_used(const ClusterState& backup, const Json& asked, const Json& path) {
  for (const Json& each : asked) {
    if (each.at("path") != path) continue;
    const Id id = Id::parse(each.at("brick").get<std::string>()).value_or(Id{});
    for (const auto& [name, volume] : backup.volumes) {
      const dht::BrickEntry* brick = volume->map.brick(id);
      if (!brick || brick->generation != each.at("generation")) continue;
      for (const BrickInstance& instance : instances_of(*brick)) {
        if (each.at("instance") == instance.id.uuid() && path == instance.path) return true;
      }
    }
  }
  return false;
}

// An old backup must not bring back a secret that has been replaced. A deleted volume returns without a previous
// secret, which an older peer would drop.
void keep_secrets(ClusterState& backup, const ClusterState& known) {
  std::map<Id, VolumePtr> present;
  for (const auto& [name, volume] : known.volumes) present[volume->map.volume] = volume;
  for (auto& [name, volume] : backup.volumes) {
    const VolumePtr& now = present[volume->map.volume];
    auto kept = std::make_shared<Volume>(*volume);
    if (now) kept->secret = now->secret;
    kept->previous = now ? now->previous : PreviousSecret{};
    volume = std::move(kept);
  }
}

}  // namespace

Explained<Json> BackupService::backup() const {
  const ConsensusStatus status = log_.status();
  auto known = local_.state();
  const Peer* leader = status.leader && !status.leading ? known->peer_of_voter(status.leader) : nullptr;
  if (leader) {
    const auto ping = peers_.call(*leader, "GET", "/v1/local/ping", nullptr, kPingTimeoutMs);
    local_.await_version(ping ? ping->value("version", uint64_t{0}) : 0, kBackupCatchUpTimeout);
    known = local_.state();
  }
  if (known->cluster.is_none()) return explain("There is nothing to back up: " + quorum_.why_nobody_leads({}));
  return backup_document(local_.identity().name, known->to_json());
}

Explained<Json> BackupService::restore(const Json& document, const std::string& as, const std::string& command_id) {
  if (const auto before = local_.result_of(command_id)) return *before;
  if (!is_backup(document)) return explain("This is not a backup created by `voldctl backup`.");
  auto backup = ClusterState::from_json(document.at("state"));
  if (!backup) return explain(backup.error());
  const auto known = local_.state();
  const int64_t made = document.value("made", int64_t{0});
  const bool is_same_cluster = backup->cluster == known->cluster;
  const bool is_in_use = known->peers.size() > 1 || !known->volumes.empty();
  if (is_same_cluster || (is_from_bricks(document) && is_in_use)) {
    for (const auto& [name, volume] : known->volumes) {
      if (auto kept = keep_growth(*backup, volume->map, *known); !kept) return explain(kept.error());
      keep_snapshots(*backup, volume->map, volume->servers_key);
      keep_named_keys(*backup, volume->map);
    }
    const auto missing = compare_with_bricks(*backup, made);
    if (!missing) return explain(missing.error());
    uint32_t format = 0;
    for (const auto& [name, volume] : backup->volumes) format = std::max(format, format_of_map(volume->map));
    const std::string older = known->commands_format < format ? peers_.find_older_than(format) : "";
    if (!older.empty())
      return explain(
          "Nothing was changed: peer " + older +
          " does not respond, or runs a release that is too old for a volume in the backup. Start voldmgmt on that "
          "peer, or update voldfs there.");
    auto result = is_same_cluster ? replace_state(*backup, command_id) : add_volumes(*backup, command_id);
    if (result && !missing->empty()) (*result)["away"] = *missing;
    return result;
  }
  if (is_in_use)
    return explain("The backup belongs to cluster " + backup->cluster.uuid() +
                   ", but this server is a member of cluster " + known->cluster.uuid() + ", which has " +
                   std::to_string(known->peers.size()) + " servers and " + std::to_string(known->volumes.size()) +
                   " volumes. Restore the backup on a server of its original cluster, or on a newly installed server.");
  const bool may_be_own = backup->cluster == local_.identity().cluster || is_from_bricks(document);
  if (may_be_own && !peers_.fetch_majority_state().is_null())
    return explain(
        "Other servers still have the cluster state, and this server will fetch it from them automatically. To "
        "restore the backup anyway, run this command on one of those servers.");
  return begin_anew(*backup, made, as, command_id);
}

// Asks the nodes for their bricks of the backup. Returns the missing ones as [HOST:/PATH]; their disks may be mounted
// later. Fails if a directory belongs to another brick by now. Adds to `backup` the bricks' growth and secrets.
Explained<Json> BackupService::compare_with_bricks(ClusterState& backup, int64_t made) const {
  const auto known = local_.state();
  std::map<const Peer*, Json> bricks;
  for (const auto& [name, volume] : backup.volumes) {
    for (const BrickInstance& brick : instances_of(volume->map)) {
      const Peer* holder = known->peer(volume->owners.at(brick.id));
      if (!holder) holder = known->peer_named(brick.node);  // a backup made from bricks has peer ids of its own
      if (holder)
        bricks[holder].push_back({{"path", brick.path},
                                  {"brick", brick.brick_id.uuid()},
                                  {"instance", brick.id.uuid()},
                                  {"generation", brick.generation},
                                  {"made", volume->ready.contains(brick.id)}});
    }
  }
  std::map<const Peer*, std::future<Explained<Json>>> answers;
  for (const auto& [holder, its_bricks] : bricks) {
    answers[holder] =
        std::async(std::launch::async, [this, holder = holder, &its_bricks = its_bricks]() -> Explained<Json> {
          if (holder->id == local_.identity().node) return look_for_bricks(its_bricks);
          return peers_.call(*holder, "POST", "/v1/local/validate", {{"returning", its_bricks}}, kFindBricksTimeoutMs);
        });
  }
  std::map<const Peer*, Json> found;
  Json secrets = Json::object();
  for (auto& [holder, future] : answers) {
    auto answer = future.get();
    if (!answer) continue;
    if (auto kept = keep_growth_of_bricks(backup, *answer, *known); !kept) return explain(kept.error());
    secrets.update(answer->value("secrets", Json::object()));
    found[holder] = std::move(*answer);
  }
  keep_secrets_of_bricks(backup, made, secrets);
  Json missing = Json::array();
  std::string taken;
  for (const auto& [holder, answer] : found) {
    for (const Json& path : answer.value("missing", Json::array())) {
      if (is_still_used(backup, bricks[holder], path)) missing.push_back(holder->name + ":" + path.get<std::string>());
    }
    for (const Json& path : answer.value("taken", Json::array())) {
      if (is_still_used(backup, bricks[holder], path))
        taken += (taken.empty() ? "" : ", ") + holder->name + ":" + path.get<std::string>();
    }
  }
  if (taken.empty()) return missing;
  return explain("Nothing was changed: these brick directories from the backup are now used by other bricks: " + taken +
                 ". If you do not need those bricks, delete their volumes, move the directories elsewhere, and run the "
                 "command again.");
}

// Takes the volumes, options and webhooks from the backup, and keeps the present peers. A peer that only the backup
// lists is added as a lost one if it holds bricks, so that another node can replace it.
Explained<Json> BackupService::replace_state(const ClusterState& backup, const std::string& command_id) const {
  const auto known = local_.state();
  std::set<Id> holders, present;
  for (const auto& [name, volume] : backup.volumes) {
    for (const auto& [brick, owner] : volume->owners) holders.insert(owner);
  }
  ClusterState wanted = backup;
  keep_secrets(wanted, *known);
  keep_instance_states(wanted, *known);
  wanted.peers.clear();
  wanted.retired.insert(known->retired.begin(), known->retired.end());
  for (const auto& [id, peer] : backup.peers) {
    if (holders.contains(id)) wanted.peers[id] = peer;
  }
  std::vector<Peer> peers;  // the command copies their addresses into the maps
  for (const auto& [id, peer] : known->peers) {
    present.insert(id);
    wanted.peers[id] = peer;
    peers.push_back(peer);
  }
  for (const auto& [id, peer] : wanted.peers) {
    if (wanted.peer_of_voter(peer.voter)->id != id)
      return explain("Nothing was changed: with this backup, peer " + peer.name +
                     " would have the same voter number as another peer. Use a backup that has not been edited.");
  }
  retire_peers_except(wanted, present);
  return proposer_.commit(
      new_command(ClusterReplace{.state = wanted, .peers = peers, .incarnation = Id::random()}, command_id));
}

// Adds all volumes of the backup or none. The command for a single volume has a form that every release knows.
Explained<Json> BackupService::add_volumes(const ClusterState& backup, const std::string& command_id) const {
  std::map<std::string, FormerVolume> volumes;
  for (const auto& [name, each] : backup.volumes) {
    volumes[name] = {each->map.to_json(), each->secret, each->created};
    if (!each->servers_key.empty()) volumes[name].servers_key = each->servers_key;
  }
  VolumeReturn command{{}, Id::random(), {}, volumes};
  if (volumes.size() == 1) {
    command = {volumes.begin()->second, Id::random(), volumes.begin()->first};
  } else if (const std::string older = peers_.find_older_than(kFormatOfReturns); !older.empty()) {
    return explain("Nothing was changed: peer " + older +
                   " does not respond, or runs a release that cannot restore several volumes at once. Start or update "
                   "voldmgmt there, or restore each volume from a separate backup.");
  }
  return proposer_.commit(new_command(command, command_id));
}

// Begins a new log whose first entry is the backup.
Explained<Json> BackupService::begin_anew(ClusterState& backup, int64_t made, const std::string& as,
                                          const std::string& command_id) {
  const Identity me = local_.identity();
  const Peer* self = as.empty() ? backup.peer(me.node) : backup.peer_named(as);
  if (!self) self = backup.peer_named(as.empty() ? me.name : canonical_host(as));
  if (!self) {
    std::string names;
    for (const auto& [id, peer] : backup.peers) names += (names.empty() ? "" : ", ") + peer.name;
    return explain("The backup contains no server named " + (as.empty() ? me.name : as) +
                   ". Use --as to specify which of these servers this one replaces: " + names + ".");
  }
  Json own_bricks = Json::array();
  for (const auto& [name, volume] : backup.volumes) {
    for (const BrickInstance& brick : volume->instances_on(self->id))
      own_bricks.push_back({{"path", brick.path}, {"brick", brick.brick_id.uuid()}, {"made", false}});
  }
  const Json found = look_for_bricks(own_bricks);
  keep_secrets_of_bricks(backup, made, found.value("secrets", Json::object()));
  if (auto kept = keep_growth_of_bricks(backup, found, ClusterState()); !kept) return explain(kept.error());
  keep_instance_states(backup, ClusterState());
  {
    const auto held = lifecycle_.lock();
    if (auto begun = lifecycle_.seed(held, backup, *self, command_id); !begun) return explain(begun.error());
  }
  // Wait until the entry is published and not only committed, so that the next command sees the new voters.
  const bool is_published = local_.await(
      kFirstEntryTimeout, [&](const ClusterState& state) { return state.incarnation != backup.incarnation; });
  local_.clear_seed_command_id();
  if (!is_published)
    return explain("The restore has started, but has not finished yet. Check `voldctl volume list` in a moment.");
  return Json{{"ok", true}, {"node", self->name}};
}

}  // namespace voldfs::mgmt
