#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/mutex.h"
#include "mgmt/member/identity.h"
#include "mgmt/member/node_options.h"
#include "mgmt/net/http.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// A peer that the state lists as `from` has answered at the address and ports of `to`.
struct Detour {  // NOLINT(bugprone-exception-escape): making a null Json does not throw
  Peer from, to;
  Json command;  // the peer-set-address that waits for a majority; null if none was given on this node
};

inline bool is_same_place(const Peer& one, const Peer& other) {
  return one.address == other.address && one.api_port == other.api_port && one.raft_port == other.raft_port;
}

// What this node knows: its identity, the cluster's secret and the last published cluster state. One mutex guards all
// three, because they change together when the node enters another cluster.
//
// Any thread. mutex_ is a leaf lock.
class LocalState {
 public:
  explicit LocalState(NodeOptions options) : options_(std::move(options)) {}

  // Creates the node's directories and reads its files, so that reads have an answer before the log is open. A new node
  // gets a secret and an identity. Call it once, before other threads use the object.
  Explained<void> load();

  const NodeOptions& options() const { return options_; }

  // The cluster state.

  std::shared_ptr<const ClusterState> state() const;
  // Whether state() comes from the open log. Until then it is what the daemon knew when it ended, or less, because the
  // newest state.json may be lost.
  bool is_current() const { return is_current_; }
  // When the state.json that load() took was written, by CLOCK_BOOTTIME.
  std::optional<int64_t> loaded_state_written_ms() const { return loaded_state_written_ms_; }
  // The result of the command with this id, if state() remembers it.
  std::optional<Json> result_of(const std::string& command_id) const;

  void publish(std::shared_ptr<const ClusterState> state);
  void mark_current();
  void mark_stale() { is_current_ = false; }

  // Returns false on a timeout. `condition` runs under the lock.
  bool await(std::chrono::milliseconds timeout, const std::function<bool(const ClusterState&)>& condition) const;
  void await_version(uint64_t version, std::chrono::milliseconds timeout) const;
  std::optional<Json> await_result(const Id& command_id, std::chrono::milliseconds timeout) const;
  // Sleeps until the next publish(), mark_current() or wake_waiters(). It may return early.
  void await_wakeup(std::chrono::milliseconds timeout) const;
  void wake_waiters() const { changed_.notify_all(); }

  // The identity and the secret.

  Identity identity() const;
  // The entry that describes this node in a cluster state, if it has `identity`.
  Peer as_peer(const Identity& identity) const;
  std::string secret() const;
  std::shared_ptr<const Tls> tls() const;
  HttpServer::Credentials credentials() const;
  // The certificates that this node would have with `secret`.
  std::shared_ptr<const Tls> make_tls(const std::string& secret) const;

  // These write files and change nothing in memory.
  Explained<void> write_identity(const Identity& identity) const;
  Explained<void> write_secret(const std::string& secret) const;
  std::string secret_path() const { return options_.conf_dir + "/secret"; }

  // These change memory and write no file. REQUIRES: the transition lock (LogLifecycle) is held.
  void set_identity(Identity identity);
  // Makes a new node a member, because it has a log now. Returns the identity.
  Identity mark_log_opened();
  // Takes a new voter number. The node waits for its peers if it knows any. Returns the identity.
  Identity mark_log_lost();
  // Copies the name, the incarnation and the contacts from the state. Returns nothing if the state does not list this
  // node under its voter number, or if the contacts are newer than the state.
  std::optional<Identity> refresh_identity();
  // These two drop the cluster state.
  void join_cluster(Identity identity, const std::string& secret);
  void leave_cluster(Identity identity);
  // Sets the state that a new log begins with. The command that writes it into the log gets the id `command_id`.
  void seed_cluster(Identity identity, ClusterState state, const std::string& command_id);

  // The `command_id` of seed_cluster(), or an empty string.
  std::string seed_command_id() const;
  void clear_seed_command_id();

  // Contacts: the addresses of the voters, as kept in the identity. They survive the loss of the log and the state.

  // Where the voter's log listens. The state decides, unless the contacts are newer or it does not list the voter.
  std::optional<Endpoint> resolve(uint64_t voter) const;
  // The address of the voter's API. api_port is 0 if the voter is no contact.
  Peer contact(uint64_t voter) const;
  // Takes the contacts of `source`, unless this node has another voter number by now.
  void copy_contacts(const Identity& source);
  // Takes the contacts from a peer's public state, if that is newer than state().
  void adopt_contacts(const Json& peer_state);

  // Detours, at most one for a voter. They are kept in memory only. resolve() follows them too.

  // Returns `peer` with the address and ports at which it is reached.
  Peer locate(Peer peer) const;
  std::vector<Detour> detours() const;
  void add_detour(const Detour& detour);
  // Does nothing if another detour has replaced this one.
  void drop_detour(const Detour& detour);

 private:
  const NodeOptions options_;
  std::optional<int64_t> loaded_state_written_ms_;  // constant after load()
  std::atomic<bool> is_current_ = false;            // set under mutex_, so that no waiter misses it

  // No other lock is taken while this one is held. Its order is not checked, because await() runs a callback under it.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  mutable ConditionVariable changed_;
  Identity identity_ GUARDED_BY(mutex_);
  std::string secret_ GUARDED_BY(mutex_);
  std::shared_ptr<const Tls> tls_ GUARDED_BY(mutex_);  // made from secret_
  std::shared_ptr<const ClusterState> state_ GUARDED_BY(mutex_) = std::make_shared<ClusterState>();
  std::weak_ptr<const ClusterState> older_than_contacts_ GUARDED_BY(mutex_);  // state_ at the time of adopt_contacts()
  std::string seed_command_id_ GUARDED_BY(mutex_);
  std::map<uint64_t, Detour> detours_ GUARDED_BY(mutex_);  // by voter
};

}  // namespace voldfs::mgmt
