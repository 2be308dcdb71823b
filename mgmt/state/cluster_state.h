#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/ports.h"
#include "brick/base/enum_words.h"
#include "brick/base/id.h"
#include "brick/base/result.h"
#include "dht/map/volume_map.h"
#include "mgmt/state/brick_instance.h"

// What a cluster agrees on: peers, volumes, bricks, options. A deterministic state machine: the same commands in
// the same order give the same state, byte by byte, on every node. Pure: no clock, no random number, no I/O; what
// a command needs of those is in the command.
namespace voldfs::mgmt {

using Json = nlohmann::json;

struct Effects;

VOLDFS_ENUM(PeerRole, kVoter, kStandby);

struct Peer {
  Id id;                   // the node's identity, for good
  std::string name;        // for people, and the HOST of HOST:/PATH
  std::string address;     // literal; can be changed
  uint16_t api_port = 0;   // HTTP
  uint16_t raft_port = 0;  // the log
  uint16_t brick_port_first = kBrickPortFirst;
  uint64_t voter = 0;  // its number in the log's configuration; a node that lost its memory gets a new one
  PeerRole role = PeerRole::kVoter;
  bool witness = false;  // votes, holds no bricks

  bool operator==(const Peer&) const = default;
};

// A text that is made when it is first asked for, and kept. A copy begins without one. Any thread.
class KeptText {
 public:
  KeptText() = default;
  KeptText(const KeptText&) {}
  KeptText& operator=(const KeptText&) = delete;
  template <class Make>
  const std::string& get(Make make) const {
    const std::lock_guard lock(mutex_);
    if (text_.empty()) {
      text_ = make();
      text_.shrink_to_fit();  // there are thousands, and what made one left room for half as much again
    }
    return text_;
  }

 private:
  mutable std::mutex mutex_;
  mutable std::string text_;  // guarded by mutex_
};

inline bool is_gone(const dht::BrickEntry& brick) { return brick.state == dht::BrickState::kGone; }
inline bool is_leaving(const dht::BrickEntry& brick) { return brick.state == dht::BrickState::kLeaving; }
inline std::string name_of(const dht::BrickEntry& brick) { return brick.node + ":" + brick.path; }
inline std::string name_of(const ReplicaEntry& replica) { return replica.node + ":" + replica.path; }
// The names of the leaving bricks, with spaces between.
std::string leaving_names(const dht::VolumeMap& map);


// What management knows of a volume's task, and the bricks need not.
struct TaskNotes {
  bool completed = false;    // it does not run any more, and all movers had completed it
  bool auto_commit = false;  // a removal that the leader commits when it is complete
};

// The secret that the latest rotation has replaced. Bricks accept it until `until`, by their own clocks.
struct PreviousSecret {
  std::string secret;  // 64 hexadecimal digits; empty: there is none
  int64_t until = 0;   // seconds since 1970
};

// Immutable once it is in a state: shared by copies of it, with its text.
struct Volume {
  dht::VolumeMap map;       // map.started: its bricks are to be served
  std::string secret;       // 64 hexadecimal digits
  std::map<Id, Id> owners;  // instance: peer
  std::set<Id> ready;       // instances whose directory has been made
  std::set<Id> converting;  // founders whose directory may still be the plain brick
  std::set<Id> offline;     // replicas that are kept stopped, for a change of their disk
  int64_t created = 0;      // seconds since 1970, of the proposer's clock
  TaskNotes task_notes;
  PreviousSecret previous;
  std::string servers_key;  // 64 hexadecimal digits; empty: it has never had snapshots or named keys
  Json migration;           // {stage, plan?} of an import or export (migration.h); null: there is none
  KeptText text;  // its JSON, compact

  bool is_held_by(const BrickInstance& brick, const Id& peer) const {
    const auto owner = owners.find(brick.id);
    return owner != owners.end() && owner->second == peer;
  }
  // Whether snapshots are enabled, and the servers' key protects them.
  bool has_snapshots() const;
  // What a brick wants to see before it takes a map or a command.
  const std::string& secret_for_changes() const { return servers_key.empty() ? secret : servers_key; }
  std::vector<BrickInstance> instances_on(const Id& peer) const;
  bool should_run(const BrickInstance& brick) const { return map.started && !offline.contains(brick.id); }
  // Whether the brick's directory has been made, or its set has been founded.
  bool is_made(const dht::BrickEntry& brick) const;
  // Removes an instance from all but the map.
  void forget(const Id& instance);
};
using VolumePtr = std::shared_ptr<const Volume>;

// Bounds of what a cluster may hold.
inline constexpr size_t kPeersMax = 64;
inline constexpr size_t kVotersMax = 5;
inline constexpr size_t kVolumesMax = 4096;
inline constexpr size_t kBricksPerVolumeMax = 1023;  // ordinals end there
inline constexpr size_t kLayoutsPerVolumeMax = 4096;  // no program reads a map with more
inline constexpr size_t kPortsPerPeer = 4096;        // from brick_port_first up
inline constexpr size_t kKeysPerClusterMax = 4096;  // the map port tries all of them in a handshake
inline constexpr size_t kNameMax = 63;
inline constexpr size_t kOptionValueMax = 4096;
inline constexpr size_t kRememberedMax = 1024;  // commands whose result is kept for a retry
inline constexpr size_t kWebhooksMax = 16;
inline constexpr size_t kWebhookUrlMax = 1024;
inline constexpr uint32_t kStateFormat = 1;
// Counted up when a command gets a form that earlier programs refuse. Nodes tell each other theirs, for one that is not
// updated yet would refuse it alone, and have another state than the others from then on.
inline constexpr uint32_t kFormatOfReturns = 2;  // volume-return of several volumes
inline constexpr uint32_t kFormatOfGrowth = 3;   // changes of bricks and weights, tasks, cluster.rebal-throttle
inline constexpr uint32_t kFormatOfAccess = 4;   // options-set, options-reset, rotation of secrets
inline constexpr uint32_t kFormatOfReplicas = 5;  // replicated volumes
inline constexpr uint32_t kFormatOfQuotas = 6;    // volume-quota
inline constexpr uint32_t kFormatOfNesting = 7;   // quotas that nest
inline constexpr uint32_t kFormatOfSnapshots = 8;  // volume-enable-snapshots
inline constexpr uint32_t kFormatOfMigration = 9;  // volume-import, volume-set-migration
inline constexpr uint32_t kFormatOfKeys = 9;       // volume-add-key, volume-revoke-key
inline constexpr uint32_t kCommandsFormat = kFormatOfMigration;

// A value; volumes and results are shared between copies, so that a copy is cheap and a reader keeps one without a
// lock.
class ClusterState {
 public:
  // Applies one command, {"id": UUID, "op": NAME, ...}, and returns its result: {"ok": true, ...} or
  // {"ok": false, "error": sentence}. A refused command changes nothing but the list of results. A command whose id
  // was applied before changes nothing and returns the first result. Takes any JSON.
  Json apply(const Json& command, Effects* effects = nullptr);
  // The result of a command applied before; null: not known.
  const Json* result_of(const Id& command) const;

  Json to_json() const;  // the whole state, secrets included
  static Explained<ClusterState> from_json(const Json& json);
  std::string snapshot() const;  // of to_json(): same state, same bytes
  // What readers are told: without secrets and results; with one volume alone if it is named (with none if that is "").
  std::string public_text(const std::optional<std::string>& volume = std::nullopt) const;
  static Explained<ClusterState> restore(std::string_view snapshot);
  bool operator==(const ClusterState& other) const { return snapshot() == other.snapshot(); }

  // Readers.
  const Peer* peer(const Id& id) const;
  const Peer* peer_of_voter(uint64_t voter) const;
  const Peer* peer_named(std::string_view name_or_address) const;
  VolumePtr volume(std::string_view name) const;
  std::vector<uint64_t> voter_numbers() const;  // of all peers

  Id cluster;
  Id incarnation, parent_incarnation;
  uint64_t version = 0;  // counts commands that changed something
  std::map<Id, Peer> peers;
  std::map<std::string, VolumePtr, std::less<>> volumes;
  std::set<uint64_t> retired;      // voters that must never vote again
  std::set<std::string> webhooks;  // URLs that events are posted to
  // The format that a node must know to read this log. No older node is admitted. 0: any.
  uint32_t commands_format = 0;

 private:
  friend struct ClusterReplace;
  struct Remembered {
    Id command;
    std::shared_ptr<const Json> result;
  };
  Json head() const;                   // all but the volumes and the results
  std::deque<Remembered> remembered_;  // oldest first
};

// Whether a new command, after which the state would be `after`, keeps to limits that were set when there were logs
// already. Asked before it is proposed, and never while a log is applied: a node that read it again would refuse alone
// what all had taken.
Explained<void> check_limits(const ClusterState& after, const Json& command);

// A volume's or node's name: letters, digits, '-', '_' and (inside) '.', at most kNameMax, no "all".
bool valid_name(std::string_view name);

// Whether it is a literal at which others can reach a node.
Explained<void> check_address(const std::string& address);

Json peer_to_json(const Peer& peer);
Explained<Peer> peer_from_json(const Json& json);

}  // namespace voldfs::mgmt
