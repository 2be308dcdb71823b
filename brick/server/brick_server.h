#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <shared_mutex>
#include <string>
#include <vector>

#include "brick/base/config/keyring.h"
#include "brick/base/result.h"
#include "brick/server/state/faults.h"
#include "brick/server/state/limits.h"
#include "brick/store/tables/store.h"
#include "brick/wire/message.h"
#include "brick/wire/quota_peers.h"
#include "brick/wire/scrub_mailbox.h"

namespace voldfs {
class Pacer;
}

namespace voldfs {
class Pacer;
}

namespace voldfs::store {
class Disk;
}

namespace voldfs::server {

class AccessControl;
class ReplicaSet;
struct Incoming;

struct BrickServerOptions {
  // Of the primary of a replica set. What the pointers lead to outlives the server.
  struct Primary {
    std::shared_ptr<store::BrickDirectory> directory;
    AccessControl* access = nullptr;
    store::Disk* disk = nullptr;  // must take changes until the server is destroyed, also after a deposition
    ReplicaSet* set = nullptr;
    Id boot;                  // the view's
    bool owes_scrub = false;  // likewise
    int64_t elected_ms = 0;   // boottime_ms(), from when on no earlier primary has a lease
  };

  store::StoreOptions store;
  std::string listen_address = "127.0.0.1";  // literal
  uint16_t port = 0;                         // 0: any; port() tells
  std::string unix_socket;                   // path; empty: none
  uint16_t map_port = 0;                     // shared by the node's bricks; 0: none
  bool all_addresses = false;                // both ports are open on the host's other addresses too
  uint32_t lease_ms = kLeaseMsDefault;       // how long a session lives without a heartbeat
  uint32_t connections_max = kConnectionsMaxDefault;
  uint32_t silent_ms = kSilentMsDefault;  // beyond that, one that was silent for so long gives way to a new one
  bool watches_damage = false;            // notice changes by other programs, and ask for a scrub then
  // The map's options, at the start and whenever they may have changed; may be empty. Housekeeping's thread.
  std::function<void(const std::map<std::string, std::string>&)> heed_options;
  // With it the server does not listen, and leaves the keyring, heed_options and the metrics socket to its replica.
  std::optional<Primary> primary{};
};

// A brick that serves: store, sessions, locks, listener and the lanes of its connections. Several may live in one
// process (tests). start(), stop() and kill() are one thread's, the rest any thread's.
class BrickServer {
 public:
  // Opens the brick (and makes it first, if options.store.init says so), settles what an earlier life has left,
  // then listens. A sentence says why not.
  static Explained<std::unique_ptr<BrickServer>> start(BrickServerOptions options);
  ~BrickServer();  // stop(), if nobody did
  BrickServer(const BrickServer&) = delete;
  BrickServer& operator=(const BrickServer&) = delete;

  uint16_t port() const;
  const store::Identity& identity() const;
  size_t sessions() const;

  // At a primary: serves a client that the gateway has authenticated. Does not wait. REQUIRES: not stopped
  void take_connection(Incoming incoming);
  // Counts one that the gateway has refused.
  void count_refused_connection();
  // The mounts that have sent something within so long: their client ids and addresses. The address is empty if the
  // mount is known to reach the other replicas: it uses the unix socket, or has just tested its paths.
  std::map<Id, std::string> heard_mounts(int64_t within_ms) const;
  // Tells the mounts for the next few seconds to test their paths to all replicas.
  void ask_for_path_tests() const;
  // Answers a kQuota that has come to the gateway. kNotPrimary: the set does not serve.
  Result<void> answer_quota_query(const wire::RequestView& request, wire::ReplyBuilder& reply);
  // The destructor waits for as long as this is held.
  std::shared_lock<std::shared_mutex> keep_alive();
  // Without peers, quotas are enforced by this brick's usage alone.
  void set_quota_peers(std::shared_ptr<wire::QuotaPeers> peers);

  // Closes the listener, lets running requests finish and be answered, and leaves the brick clean. Sessions stay in
  // their files: clients find them again after the next start. At a primary it waits for ReplicaSet::await_commit().
  void stop();
  // For tests: as kill -9. No reply leaves any more, no outcome is noted in a slot, nothing is flushed or marked clean.
  // (What a running operation still does to the disk, it does, noted as ever: it is as if the kill had come right
  // after.)
  void kill();

  // For tests.
  Faults& faults();
  uint64_t name_syncs() const;
  void cut_connections();
  void end_sessions(const Id& client);  // as if their leases had run out

  // What the maintenance of the brick has to do (tools/voldbrick_main.cc).
  struct Chores {
    bool unclean = false;       // the host went down while the brick served: names may be missing
    bool adopted = false;       // directories of epoch 0 were met
    bool overdue = false;       // a transaction or a replaced file is so old that its client must be dead
    uint64_t clients_died = 0;  // so far
    bool damaged = false;       // unclean because another program has changed the brick
  };
  Chores chores(uint32_t overdue_ms) const;
  void adopted_done();  // all that were met before chores() have been adopted
  // A scrub has restored all missing names. Not `is_whole`: except those that only a brick which was away knows, so
  // that another scrub begins when it is back.
  void scrubbed(bool is_whole = true);
  void scrub_begins();
  void scrub_settled();  // as Store's
  // Asks all mounts to drop what they cache, after a change that no request has made. It does not wait.
  void recall_all_grants();
  void scrub_unfinished(std::vector<Id> unnamed);  // as Store's
  wire::ScrubMailbox& scrub_mailbox();
  Pacer& pacer();
  // As in walk_cursors.h. A cursor that cannot be written is logged.
  std::optional<wire::WalkCursor> load_cursor(wire::StoredWalk walk) const;
  void save_cursor(wire::StoredWalk walk, const std::optional<wire::WalkCursor>& cursor);

  std::string map() const;
  uint64_t map_version() const;
  uint64_t maps_taken() const;  // as BrickDirectory's
  Keyring keyring() const;
  Secret servers_key() const;  // empty: there is none
  std::string mover_report() const;  // as JSON; empty: there is none

  std::string status() const;  // JSON, as kStatus answers
  std::string prometheus() const;

 private:
  struct Impl;
  BrickServer(std::unique_ptr<store::Disk> disk, std::unique_ptr<Impl> impl);
  const std::unique_ptr<store::Disk> disk_;
  std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::server
