#pragma once

#include <tuple>

#include "brick/base/config/volume_options.h"
#include "mgmt/state/command_codec.h"
#include "mgmt/state/migration.h"

// Ends a command's struct, as VOLDFS_FIELDS does. apply() changes a copy of the state, which is dropped if it refuses
// or throws, and returns the fields of the result.
#define VOLDFS_COMMAND(...)                         \
  Explained<Json> apply(ClusterState& state) const; \
  VOLDFS_FIELDS(__VA_ARGS__)
#define VOLDFS_COMMAND_AFTER(...)                   \
  Explained<Json> apply(ClusterState& state) const; \
  VOLDFS_FIELDS_AFTER(__VA_ARGS__)

// Every command that a log may carry: a struct, and a row of kCommands. A name, once in a log, keeps its meaning.
namespace voldfs::mgmt {

// A user's command goes into the log as it came, unless its struct has a Planner named `propose`. That gathers what a
// state machine cannot know, and commits. It returns the result (mgmt/api/proposal.h).
struct Proposal;
using Planner = Explained<Json>(Proposal&);

VOLDFS_ENUM(QuotaAction, kEnable, kDisable, kRecount, kDefaultSoftLimit, kLimitUsage, kLimitObjects, kRemove,
            kRemoveObjects, kForget, kUpgrade);

// What a user tells a Planner, as openapi.json describes it. Bricks are HOST:/PATH.
struct Request {
  Maybe<std::string> id{}, volume{}, volume_id{};
  Maybe<std::vector<std::string>> bricks{}, keys{};
  Maybe<std::string> to{}, path{}, url{};
  Maybe<bool> force{}, fix_layout{}, auto_commit{}, only_raise{};
  Maybe<uint64_t> replica{}, arbiter{}, limit{}, percent{}, period_s{};
  Maybe<std::map<std::string, uint64_t>> weights{};
  Maybe<OptionValues> options{};
  Maybe<OpenEnum<QuotaAction>> action{};
  Maybe<std::string> key_name{};
  Maybe<OpenEnum<KeyRight>> right{};
  VOLDFS_FIELDS(id, volume, volume_id, bricks, keys, to, path, url, force, fix_layout, auto_commit, only_raise, replica,
                arbiter, limit, percent, period_s, weights, options, action, key_name, right);
};

// What several commands have in common.

struct VolumeChange {
  std::string volume{}, volume_id{};
  Maybe<std::vector<uint64_t>> voters{};  // who has confirmed that they know the command; see require_format()
  Maybe<Id> completed{};                  // the task that all movers have reported complete
  VOLDFS_FIELDS(volume, volume_id, voters, completed);
};
struct NewBrick {
  Id id{}, peer{};
  std::string path{};
  Maybe<uint32_t> generation{};  // a stand-in has the id and the present generation of the lost brick
  Maybe<uint32_t> weight{};
  Maybe<bool> founder{};                     // it has files, with which its set begins
  Maybe<std::string> unix_socket{}, disk{};  // `disk` is a mount point, for Applier::record_disks() alone
  VOLDFS_FIELDS(id, peer, path, generation, weight, founder, unix_socket, disk);
};
using BusyPorts = std::map<std::string, std::vector<uint16_t>>;  // those that other programs have, by the peer's UUID
struct Placement : VolumeChange {
  std::vector<NewBrick> bricks{};
  Maybe<BusyPorts> busy{};
  Maybe<uint64_t> replica{}, arbiter{};
  VOLDFS_FIELDS_AFTER(VolumeChange, bricks, busy, replica, arbiter);
};

// The cluster and its peers (cluster_commands.cc).

struct ClusterInit {
  Id cluster, incarnation;
  Peer peer;
  VOLDFS_COMMAND(cluster, incarnation, peer);
};
struct ClusterReplace {
  Maybe<ClusterState> state{};
  Maybe<std::vector<Peer>> peers{};
  Maybe<std::vector<Id>> lost{};
  Maybe<Id> incarnation{};
  Maybe<bool> blank{};
  VOLDFS_COMMAND(state, peers, lost, incarnation, blank);
};
struct PeerAdd {
  Peer peer;
  Maybe<uint32_t> commands_format;
  VOLDFS_COMMAND(peer, commands_format);
};
struct PeerRemove {
  Id peer;
  VOLDFS_COMMAND(peer);
};
struct PeerSetAddress {
  Id peer{};
  Maybe<std::string> address{}, name{};
  Maybe<Json> api_port{}, raft_port{}, brick_port_first{};  // any number that peer_from_json() takes
  VOLDFS_COMMAND(peer, address, name, api_port, raft_port, brick_port_first);
  Explained<void> check_limits(const ClusterState& after) const;
  static Planner propose;
};
struct PeerSetRole {
  Id peer{};
  OpenEnum<PeerRole> role;
  VOLDFS_COMMAND(peer, role);
};
struct PeerRenew {
  Id peer;
  uint64_t voter = 0;
  Maybe<uint64_t> was;
  VOLDFS_COMMAND(peer, voter, was);
};
struct PeerTakeover : PeerAdd {
  Maybe<uint64_t> was;
  VOLDFS_COMMAND_AFTER(PeerAdd, was);
  Explained<void> check_limits(const ClusterState& after) const;
};
struct VoterReplace {
  Id lost, standby;
  VOLDFS_COMMAND(lost, standby);
};
struct WebhookAdd {
  std::string url;
  VOLDFS_COMMAND(url);
  static Planner propose;
};
struct WebhookRemove {
  std::string url;
  VOLDFS_COMMAND(url);
};

// Volumes (volume_commands.cc).

struct VolumeCreate : Placement {
  std::string secret;
  int64_t created = 0;
  VOLDFS_COMMAND_AFTER(Placement, secret, created);
  static Planner propose;
};
struct VolumeCreateReplicated : VolumeCreate {
  VOLDFS_COMMAND_AFTER(VolumeCreate);
  static Planner propose;
};
struct AddBrick : Placement {
  VOLDFS_COMMAND_AFTER(Placement);
  static Planner propose;
};
struct SetWeight : VolumeChange {
  std::map<std::string, uint64_t> weights;  // by the brick's UUID
  VOLDFS_COMMAND_AFTER(VolumeChange, weights);
  void describe(const ClusterState& before, Json& event) const;
  static Planner propose;
};
struct FormerVolume {
  Maybe<std::string> map, secret;
  Maybe<int64_t> created;
  Maybe<std::string> servers_key{};
  VOLDFS_FIELDS(map, secret, created, servers_key);
};
struct VolumeReturn : FormerVolume {  // of the one `volume` that its base describes, or else of `volumes`
  Id incarnation;
  Maybe<std::string> volume{};
  Maybe<std::map<std::string, FormerVolume>> volumes{};
  VOLDFS_COMMAND_AFTER(FormerVolume, incarnation, volume, volumes);
};
struct VolumeStart {
  std::string volume;
  Maybe<bool> force;
  VOLDFS_COMMAND(volume, force);
};
struct VolumeStop {
  std::string volume;
  Maybe<bool> force;
  VOLDFS_COMMAND(volume, force);
};
struct VolumeDelete {
  std::string volume;
  Maybe<std::string> volume_id{};
  VOLDFS_COMMAND(volume, volume_id);
};
struct VolumeRename {
  std::string volume, to;
  VOLDFS_COMMAND(volume, to);
};
struct BrickReady {
  Id volume_id, brick;
  Maybe<uint32_t> generation{};
  Maybe<bool> as_replica{};
  VOLDFS_COMMAND(volume_id, brick, generation, as_replica);
};

// Options, secrets and quotas (option_commands.cc, secret_commands.cc, quota_commands.cc).

struct VolumeSet {
  std::string volume;
  OptionValues options;
  Maybe<std::vector<uint64_t>> voters{};
  VOLDFS_COMMAND(volume, options, voters);
  static Planner propose;
};
struct VolumeReset {
  std::string volume;
  std::vector<std::string> keys;  // none: all
  Maybe<std::vector<uint64_t>> voters{};
  VOLDFS_COMMAND(volume, keys, voters);
  static Planner propose;
};
struct OptionsSet : VolumeChange {
  OptionValues options;
  VOLDFS_COMMAND_AFTER(VolumeChange, options);
};
struct OptionsReset : VolumeChange {
  std::vector<std::string> keys;
  VOLDFS_COMMAND_AFTER(VolumeChange, keys);
};
struct RotateSecret : VolumeChange {
  std::string secret;
  int64_t now = 0, until = 0;  // seconds since 1970, by the proposer's clock
  Maybe<bool> force;
  VOLDFS_COMMAND_AFTER(VolumeChange, secret, now, until, force);
  static Planner propose;
};
struct RotateSecretFinish : VolumeChange {
  VOLDFS_COMMAND_AFTER(VolumeChange);
  static Planner propose;
};
struct EnableSnapshots : VolumeChange {
  std::string servers_key;
  VOLDFS_COMMAND_AFTER(VolumeChange, servers_key);
  static Planner propose;
};
struct ChangeQuota : VolumeChange {
  OpenEnum<QuotaAction> action;
  Maybe<std::string> path{};  // of `directory`, only for messages
  Maybe<uint64_t> limit{}, percent{};
  Maybe<Id> directory{};
  Maybe<std::vector<Id>> directories{};  // for kForget: they have been removed
  Maybe<bool> nests{};                   // for kEnable and kUpgrade
  Maybe<bool> only_raise{};              // a higher limit stays. Only if the quotas nest, for 0.3.0 does not know it
  VOLDFS_COMMAND_AFTER(VolumeChange, action, path, limit, percent, directory, directories, nests, only_raise);
  Explained<void> check_limits(const ClusterState& after) const;
  static Planner propose;
};

// Named keys (key_commands.cc).

struct AddKey : VolumeChange {
  std::string key_name;
  OpenEnum<KeyRight> right;
  Id salt;
  std::string servers_key;  // It is ignored if the volume has one.
  VOLDFS_COMMAND_AFTER(VolumeChange, key_name, right, salt, servers_key);
  void describe(const ClusterState& before, Json& event) const;
  static Planner propose;
};
struct RevokeKey : VolumeChange {
  std::string key_name;
  VOLDFS_COMMAND_AFTER(VolumeChange, key_name);
  void describe(const ClusterState& before, Json& event) const;
  static Planner propose;
};

// The movers' tasks (task_commands.cc). `task` is the id for a new one, and `leaving` has the ids of bricks.

struct RebalanceStart : VolumeChange {
  Id task;
  Maybe<bool> fix_layout, force;
  VOLDFS_COMMAND_AFTER(VolumeChange, task, fix_layout, force);
  static Planner propose;
};
struct RebalanceStop : VolumeChange {
  VOLDFS_COMMAND_AFTER(VolumeChange);
  static Planner propose;
};
struct RemoveBrickStart : VolumeChange {
  Id task;
  std::vector<Id> leaving;
  VOLDFS_COMMAND_AFTER(VolumeChange, task, leaving);
  static Planner propose;
};
struct RemoveBrickForce : Placement {  // `bricks` are the stand-ins of `leaving`
  Id task;
  std::vector<Id> leaving;
  VOLDFS_COMMAND_AFTER(Placement, task, leaving);
  static Planner propose;
};
struct RemoveBrickStop : VolumeChange {
  std::vector<Id> leaving;
  VOLDFS_COMMAND_AFTER(VolumeChange, leaving);
  static Planner propose;
};
struct RemoveBrickCommit : VolumeChange {
  std::vector<Id> leaving{};
  VOLDFS_COMMAND_AFTER(VolumeChange, leaving);
  static Planner propose;
};
struct ReplaceBrickStart : Placement {
  Id task;
  std::vector<Id> leaving;
  Maybe<bool> auto_commit;
  VOLDFS_COMMAND_AFTER(Placement, task, leaving, auto_commit);
  static Planner propose;
};
struct ReplaceBrickForce : Placement {  // `bricks` are stand-ins
  Id task;
  VOLDFS_COMMAND_AFTER(Placement, task);
  static Planner propose;
};

// The replicas of bricks (replica_commands.cc). `map_version` is that of the map that the proposer saw.

struct AddReplicas : Placement {  // `bricks` has the new replicas of the first set, then of the next
  uint64_t map_version = 0;
  VOLDFS_COMMAND_AFTER(Placement, map_version);
  static Planner propose;
};
struct RemoveReplicas : VolumeChange {
  uint64_t map_version = 0;
  std::vector<Id> leaving;
  Maybe<uint64_t> replica, arbiter;
  VOLDFS_COMMAND_AFTER(VolumeChange, map_version, leaving, replica, arbiter);
  static Planner propose;
};
struct ReplaceReplica : Placement {
  uint64_t map_version = 0;
  Id old;
  bool dead = false;
  VOLDFS_COMMAND_AFTER(Placement, map_version, old, dead);
  void describe(const ClusterState& before, Json& event) const;
  static Planner propose;
};
struct DropReplicas : VolumeChange {
  uint64_t map_version = 0;
  Id brick;
  VOLDFS_COMMAND_AFTER(VolumeChange, map_version, brick);
};
struct SetReplicaOffline : VolumeChange {
  uint64_t map_version = 0;
  Id old;
  bool offline = false;  // whether the replica's node is to keep its process stopped
  VOLDFS_COMMAND_AFTER(VolumeChange, map_version, old, offline);
  static Planner propose;
};

// Imports from GlusterFS, and exports to it (migration.cc; VolumeImport is in volume_commands.cc).

// NOLINTNEXTLINE(bugprone-exception-escape): making a null Json does not throw
struct VolumeImport : VolumeCreate {  // Its bricks still belong to GlusterFS.
  Json plan{};
  VOLDFS_COMMAND_AFTER(VolumeCreate, plan);
  static Planner propose;
};
struct SetMigration : VolumeChange {
  OpenEnum<MigrationStage> from{}, to{};
  Maybe<Json> plan{};  // replaces the stored one
  VOLDFS_COMMAND_AFTER(VolumeChange, from, to, plan);
  static Planner propose;
};

enum class From : uint8_t { kNode, kUser };
// The part of a volume's map that check_limits() measures. For other limits, the struct has a check_limits().
enum class Grows : uint8_t { kNothing, kBricks, kLayouts, kOptions };

struct CommandInfo {
  const char* op;
  const char* event;  // null: none. A struct's describe() may change the event, or reset it.
  From from;
  Grows grows = Grows::kNothing;
  const char* request_op = op;  // what users call it
};
template <class Command>
struct CommandRow {
  CommandInfo info;
};

inline constexpr std::tuple kCommands{
    CommandRow<ClusterInit>{"cluster-init", "cluster.created", From::kNode},
    CommandRow<ClusterReplace>{"cluster-replace", "cluster.replaced", From::kNode},
    CommandRow<PeerAdd>{"peer-add", "peer.joined", From::kNode},
    CommandRow<PeerRemove>{"peer-remove", "peer.left", From::kUser},
    CommandRow<PeerSetAddress>{"peer-set-address", "peer.changed", From::kUser},
    CommandRow<PeerSetRole>{"peer-set-role", "peer.role", From::kUser},
    CommandRow<PeerRenew>{"peer-renew", "peer.renewed", From::kNode},
    CommandRow<PeerTakeover>{"peer-takeover", "peer.replaced", From::kNode},
    CommandRow<VoterReplace>{"voter-replace", "peer.role", From::kNode},
    CommandRow<WebhookAdd>{"webhook-add", nullptr, From::kUser},
    CommandRow<WebhookRemove>{"webhook-remove", nullptr, From::kUser},
    CommandRow<VolumeCreate>{"volume-create", "volume.created", From::kUser, Grows::kBricks},
    CommandRow<VolumeCreateReplicated>{"volume-create-replicated", "volume.created", From::kUser, Grows::kBricks},
    CommandRow<AddBrick>{"volume-add-brick", "volume.bricks-added", From::kUser, Grows::kLayouts},
    CommandRow<SetWeight>{"volume-set-weight", "volume.weights-set", From::kUser, Grows::kLayouts},
    CommandRow<VolumeReturn>{"volume-return", "volume.created", From::kNode},
    CommandRow<VolumeStart>{"volume-start", "volume.started", From::kUser},
    CommandRow<VolumeStop>{"volume-stop", "volume.stopped", From::kUser},
    CommandRow<VolumeDelete>{"volume-delete", "volume.deleted", From::kUser},
    CommandRow<VolumeRename>{"volume-rename", "volume.renamed", From::kUser},
    CommandRow<BrickReady>{"brick-ready", nullptr, From::kNode},
    CommandRow<VolumeSet>{"volume-set", "volume.options-set", From::kUser, Grows::kOptions},
    CommandRow<VolumeReset>{"volume-reset", "volume.options-reset", From::kUser},
    CommandRow<OptionsSet>{"options-set", "volume.options-set", From::kNode, Grows::kOptions},
    CommandRow<OptionsReset>{"options-reset", "volume.options-reset", From::kNode},
    CommandRow<RotateSecret>{"volume-rotate-secret", "volume.secret-rotated", From::kUser},
    CommandRow<RotateSecretFinish>{"volume-rotate-secret-finish", "volume.rotation-finished", From::kUser},
    CommandRow<EnableSnapshots>{"volume-enable-snapshots", "volume.snapshots-enabled", From::kUser, Grows::kOptions},
    CommandRow<AddKey>{"volume-add-key", "volume.key-added", From::kUser, Grows::kBricks},
    CommandRow<RevokeKey>{"volume-revoke-key", "volume.key-revoked", From::kUser},
    CommandRow<ChangeQuota>{"volume-quota", "volume.quota-changed", From::kUser},
    CommandRow<RebalanceStart>{"volume-rebalance-start", "volume.task-started", From::kUser},
    CommandRow<RebalanceStop>{"volume-rebalance-stop", "volume.task-stopped", From::kUser},
    CommandRow<RemoveBrickStart>{"volume-remove-brick-start", "volume.task-started", From::kUser, Grows::kLayouts},
    CommandRow<RemoveBrickForce>{"volume-remove-brick-force", "volume.task-started", From::kUser, Grows::kLayouts},
    CommandRow<RemoveBrickStop>{"volume-remove-brick-stop", "volume.task-stopped", From::kUser},
    CommandRow<RemoveBrickCommit>{"volume-remove-brick-commit", "volume.bricks-removed", From::kUser},
    CommandRow<ReplaceBrickStart>{"volume-replace-brick-start", "volume.task-started", From::kUser, Grows::kLayouts},
    CommandRow<ReplaceBrickForce>{"volume-replace-brick-force", "volume.brick-replaced", From::kUser},
    CommandRow<AddReplicas>{"volume-add-replicas", "volume.bricks-added", From::kUser, Grows::kBricks},
    CommandRow<RemoveReplicas>{"volume-remove-replicas", "volume.replicas-leaving", From::kUser},
    CommandRow<ReplaceReplica>{"volume-replace-replica", "volume.brick-replaced", From::kUser},
    CommandRow<DropReplicas>{"volume-drop-replicas", "volume.bricks-removed", From::kNode},
    CommandRow<SetReplicaOffline>{"volume-set-replica-offline", nullptr, From::kUser, Grows::kNothing,
                                  "volume-stop-replica"},
    CommandRow<VolumeImport>{"volume-import", "volume.created", From::kUser, Grows::kBricks},
    CommandRow<SetMigration>{"volume-set-migration", nullptr, From::kUser},
};

template <class Command>
inline constexpr CommandInfo kInfoOf = std::get<CommandRow<Command>>(kCommands).info;
template <class Command>
concept UserCommand = (kInfoOf<Command>.from == From::kUser);
template <UserCommand Command>
inline constexpr const char* kRequestOp = kInfoOf<Command>.request_op;

// Returns the entry for the log. It gets a random id if `id` is empty.
template <status::Record Command>
Json new_command(const Command& command, const std::string& id = "") {
  Json entry = status::written(command);
  entry.update({{"id", id.empty() ? Id::random().uuid() : id}, {"op", kInfoOf<Command>.op}});
  return entry;
}

inline VolumeChange change_of(const ClusterState& state, const dht::VolumeMap& map) {
  return {map.name, map.volume.uuid(), state.voter_numbers()};
}

// What a command means to a node, besides the new state.
struct Effects {
  Json event = Json::value_t::null;  // or {type, data}
  std::vector<NewBrick> new_bricks;
};

// For ClusterState::apply(). A refusal leaves `state` as it was. Throws nothing.
Explained<Json> run_command(ClusterState& state, const Json& entry, Effects* effects);
// The result of apply(). `already`: there was nothing to change.
inline Json done(bool already) { return already ? Json{{"already", true}} : Json::object(); }

}  // namespace voldfs::mgmt
