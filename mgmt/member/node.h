#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/ports.h"
#include "mgmt/state/cluster_state.h"
#include "mgmt/raft/consensus.h"
#include "mgmt/raft/foreign_hands.h"
#include "mgmt/net/http.h"
#include "mgmt/member/identity.h"

namespace voldfs::mgmt {

struct NodeOptions {
  std::string state_dir = "/var/lib/voldfs";
  std::string conf_dir = "/etc/voldfs";
  std::string run_dir = "/run/voldfs";
  std::string name;     // HOST in HOST:/PATH
  std::string address;  // where peers and clients reach this node; a literal
  uint16_t api_port = kApiPort;
  uint16_t raft_port = kRaftPort;
  uint16_t brick_port_first = kBrickPortFirst;
  uint16_t map_port = kMapPort;  // where bricks of this node answer with their maps; 0: nowhere
  uint32_t election_ms = 1000;
  uint32_t voter_lost_ms = 600'000;  // after how long a silent voter's place goes to a stand-by
};

// How much the answer of a read is worth.
struct Knowledge {
  // A majority is in contact with a leader that this node follows, and its log has been read to the end.
  bool led = false;
  int64_t age_ms = 0;  // since that was so last; after a start, since the state was written; -1: not known
};

// One node of the cluster: its identity, its copy of the state, its part in the log. Any thread.
class Node : private StateMachine {
 public:
  static Explained<std::unique_ptr<Node>> start(NodeOptions options);
  ~Node() override;

  const NodeOptions& options() const { return options_; }
  std::shared_ptr<const ClusterState> state() const;
  // Call before a read, so that it shows a change that another node has just answered (Consensus::await_applied()).
  void await_applied() const;
  // Whether state() is what the log says. Until that has been read, it is what was known when the daemon ended, or
  // less: of the copies on the disk the newest may be lost.
  bool state_is_current() const { return state_is_current_; }
  Knowledge knowledge() const;
  Identity identity() const;
  // Returns, once, the mount point below which the directory of a new brick of this node is to be made, as the cluster
  // has agreed. Empty: it is not known.
  std::string take_disk(const Id& brick);
  ConsensusStatus log_status() const;
  HttpServer::Credentials credentials() const;
  std::string secret() const;  // the cluster's
  bool leading() const;
  bool votes() const;               // the log has taken it in as a voter
  bool log_is_empty() const;        // its log is empty: it was lost, or has not come yet
  std::string log_trouble() const;  // a sentence, why its log is closed; empty: it is not, or is just being changed
  bool is_full() const;             // its file system has no room for more of the log

  // Commits one command of the state machine (cluster_state.h), here or at the leader, and returns its result. Without
  // a majority it is refused at once, with the missing peers; its outcome is in doubt only if the error says so.
  Json commit(Json command);
  // What the leader does with a command that another node passes on.
  Json commit_here(Json command);

  // peer probe: takes the node at address:port into this cluster. `token` is the other's, or empty if both have the
  // same secret already. `replace`: it takes the place, the id and the bricks of this peer, which is lost.
  struct Probe {
    std::string address;
    uint16_t port = 0;
    std::string token, replace;
    bool witness = false;
  };
  Explained<Json> probe(const Probe& probe);
  // The other side of a probe. REQUIRES: who asks has proved to know this node's secret.
  Explained<Json> answer_probe(const Json& body);
  // A peer that lost its memory asks for a new voter number.
  Explained<Json> renew_peer(const Json& request);
  // peer recover: goes on without the peers named, whose votes are lost for good, and without the votes of those that
  // have lost their logs. This node alone votes at first; voters that are not lost get their votes back from it.
  // `command`: an id; tried again with the same, it is not done twice.
  Explained<Json> recover(const std::vector<std::string>& lost, const std::string& command);

  // The whole state, secrets of volumes included, as a document to be kept elsewhere. What the leader had agreed on
  // when it was asked is in it, if a leader can be asked. An error: this node knows no state.
  Explained<Json> backup();
  // Goes back to a backup. In the cluster that it is of: for all nodes, the peers staying as they are. On a node that
  // is a cluster of its own without volumes: the cluster begins anew there, this node as its peer `as` (empty: the one
  // of its id or name); the other nodes come back by themselves, or by a probe in their place. A new incarnation of
  // every map. `command`: as of recover().
  Explained<Json> restore_backup(const Json& document, const std::string& as, const std::string& command);

  // One request to a peer. `sent`: see HttpTarget.
  Explained<Json> call_peer(const Peer& peer, const std::string& method, const std::string& path, const Json& body,
                            int timeout_ms, bool* sent = nullptr) const;
  std::vector<std::string> unreachable_peers() const;
  // Part of a sentence, with what to do. `missing`: peers that are known not to answer.
  std::string why_nobody_leads(const std::vector<std::string>& missing) const;
  // Asks the peer itself: another node that has its address by now is an error.
  Explained<Json> ping(const Peer& peer, int timeout_ms) const;
  // Waits, for a few seconds, until every peer shows at least this version of the state. Returns the names of those
  // that do not. `moving`: a peer to be asked at this new address, or null.
  std::vector<std::string> await_peers(uint64_t version, const Peer* moving) const;

  // Called after every change of the state, on the log's thread: only to wake somebody. Null: no more, from the return
  // on.
  void on_change(std::function<void()> changed);
  // Called with what has happened to the state or the log, {type, data}; as on_change().
  using Told = std::function<void(const std::string& type, Json data, bool of_the_state)>;
  void on_event(Told told);

 private:
  explicit Node(NodeOptions options) : options_(std::move(options)) {}

  void apply(uint64_t index, std::string_view command) override;
  void caught_up() override;
  std::string snapshot() override;
  Explained<void> restore(std::string_view snapshot) override;
  void publish(bool differs = true);
  void note_disks(const Json& command);
  void tell(const std::string& type, Json data, bool of_the_state);

  class Probing;
  int64_t election_patience_until() const;
  std::string who_is_full() const;
  Explained<void> await_leader() const;
  Explained<Json> try_probe(const Probe& probe);
  std::optional<Peer> member_at(const std::string& address, uint16_t port) const;
  Explained<Json> plan_probe(const Probe& probe, Peer& peer) const;
  bool await_member(const Peer& peer, uint64_t version) const;
  Json already(const Peer& peer) const;
  struct Remains;
  Remains look_for_remains() const;
  Explained<void> go_on(const std::weak_ptr<Consensus>& looked_at, const ClusterState& newest, const std::set<Id>& lost,
                        const std::string& command);
  void recover_by_itself();
  bool recovering() const;
  void finish_recovery();
  void end_recovery();
  bool is_other_of_two(const Peer& peer) const;
  bool can_lead(const std::set<uint64_t>& voters) const;
  Explained<Json> look_for_returning(const ClusterState& backup) const;
  Explained<Json> restore_here(const ClusterState& backup, const std::string& command);
  Explained<Json> return_volumes(const ClusterState& backup, const std::string& command);
  std::string peer_of_older_commands() const;
  Explained<Json> restore_anew(const ClusterState& backup, const std::string& as, const std::string& command);
  Explained<void> begin_log_from(ClusterState state, const Peer& self, const std::string& command);
  std::optional<Json> result_of(const std::string& command) const;
  // What becomes of this node's log, voter number and known state:
  //                      log                               number  state     when
  //   open_log()         kept; new if standing is kNew     kept    kept      start, reopening
  //   open_log_alone()   kept, this node its only member   kept    kept      the other voters are lost
  //   replace_lost_log() new, the old one in log.lost      new     kept      lost, damaged or touched by others
  //   take_new_number()  new, the old one in log.former    new     kept      the cluster refuses our number
  //   begin_log_from()   new, the old one in log.former    new     as given  restore; recovery without any log
  //   leave_cluster()    new, the old one in log.former    new     dropped   the others went on without us
  //   answer_probe()     new, the old one in log.former    new     dropped   taken into another cluster
  Explained<void> open();
  Explained<void> open_log(bool recover = false);
  Explained<void> open_log_alone();
  Explained<void> replace_lost_log(const std::string& why);
  void take_new_number(uint64_t refused);
  Explained<void> set_log_aside(const char* suffix);
  ConsensusOptions log_options(const Identity& identity) const;
  Explained<void> save(const Identity& identity);
  void mend_secret();
  Explained<void> save_secret(const std::string& secret);
  void take_secret(const std::string& secret);  // REQUIRES: mutex_ is held
  std::shared_ptr<const Tls> tls_of(const std::string& secret) const;
  std::string log_dir() const { return options_.state_dir + "/log"; }
  std::string recovery_path() const { return options_.conf_dir + "/recovery.json"; }
  Peer self(const Identity& identity) const;
  std::shared_ptr<Consensus> log() const;
  bool is_still_open(const std::weak_ptr<Consensus>& looked_at) const;
  void close_log();
  std::optional<Endpoint> resolve(uint64_t voter) const;
  Peer contact(uint64_t voter) const;

  void drive();  // the driver's thread
  void drive_members(const ConsensusStatus& status);
  void place_peers(Consensus& running, const ConsensusStatus& status, const ClusterState& known);
  void ask_for_renewal();
  Json ask_majority() const;
  Json ask_with_majority(uint64_t voter) const;
  void look_for_others();
  bool is_left_out(const Json& theirs) const;
  bool is_refused_standby(const Json& theirs) const;
  void take_contacts(const Json& theirs);
  void leave_cluster();
  void note_membership();
  void mend_log();
  void reopen_log();
  bool log_touched();

  const NodeOptions options_;
  mutable std::mutex mutex_;
  std::condition_variable wake_;                                                  // with mutex_
  Identity identity_;                                                             // guarded by mutex_
  std::string secret_;                                                            // guarded by mutex_
  std::shared_ptr<const Tls> tls_;                                                // guarded by mutex_; made of secret_
  std::shared_ptr<const ClusterState> state_ = std::make_shared<ClusterState>();  // guarded by mutex_
  std::map<Id, std::string> disks_;                                               // guarded by mutex_: see take_disk()
  std::weak_ptr<const ClusterState> outdated_;  // guarded by mutex_: the state_ that knows less than the contacts
  std::shared_ptr<Consensus> log_;              // guarded by mutex_; null while it is being changed
  std::string log_trouble_;                     // guarded by mutex_: see log_trouble()
  std::function<void()> changed_;               // guarded by mutex_
  Told told_;                                   // guarded by mutex_
  // What the log has made so far; the log's thread alone, or change_log_ while there is no log. While a log is read
  // again from its beginning, this is the past, and state_ is what was known when the daemon ended.
  ClusterState machine_;
  int64_t behind_since_ms_ = 0;  // as machine_: since when it has caught up with less than was known
  std::atomic<bool> state_is_current_{
      false};  // it has caught up once, and is published from then on; written as machine_
  std::atomic<bool> log_is_replayed_{false};  // machine_ has been all that the log holds, since it was opened
  std::atomic<bool> has_no_cluster_{true};    // machine_ has no cluster yet; of a log that is read, there is none in it
  bool stopping_ = false;                     // guarded by mutex_
  std::mutex calling_;                        // held while changed_ or told_ runs; before mutex_
  std::mutex change_log_;                     // one at a time opens or closes the log; before mutex_
  ino_t log_inode_ = 0;                       // guarded by change_log_
  ForeignHands log_hands_;                    // guarded by change_log_: on the log's files
  int probing_ = 0;                           // guarded by change_log_: nodes that this one is taking in
  std::optional<int64_t> state_written_ms_;   // of the file that the first state came from; constant after open()
  int64_t joined_ms_ = 0;                     // guarded by change_log_: when it was handed a place last
  std::string begun_by_;                      // guarded by mutex_: the id of the command that the next log begins with
  Json recovery_;                             // guarded by mutex_: what is in recovery_path(); null: nothing
  std::string recovery_trouble_;              // the driver's: said already
  int64_t recovery_waits_since_ms_ = 0;       // the driver's: for the log to be shown; 0: it does not
  Id not_placed_;                             // the driver's: of the peer that it could not make a member last
  std::thread driver_;
};

// A command with a new id, or with the one given.
Json new_command(const std::string& op, Json fields = Json::object(), const std::string& id = "");

}  // namespace voldfs::mgmt
