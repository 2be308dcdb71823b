#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/replica/net/link.h"
#include "brick/replica/view/disk_load.h"
#include "brick/replica/view/position.h"
#include "brick/replica/view/view.h"

// This folder implements the view protocol, by which the replicas of a set elect their primary without any outside
// coordinator. This header is its entry point. docs/design/views.md has the design, and docs/reference/replica-views.md
// has the byte formats.
//
// A view names the primary, the voters, and the in-sync replicas, for which the primary waits before each reply. The
// newest view is the value of a single Paxos register, so there is no log. Each election starts a new term, which has
// at most one primary. Only an in-sync replica can be elected. The primary may answer clients only while it holds a
// lease, which is the voters' promise not to elect anyone else for a short time.
//
// A failover takes these steps:
//
//   1. The primary's heartbeats stop. After one election timeout, the voters are no longer bound to it.
//   2. A replica sees in their replies that it could win, and that no better replica is eligible (PreVote).
//   3. It stores a higher term, and collects the promises of a majority (Candidate, Acceptor).
//   4. It proposes the newest view again with itself as the primary, and leads once that is committed (Leader).
//
// The other headers divide the work as follows:
//
//   data types   view.h, position.h, heartbeat.h, disk_load.h, limits.h
//   protocol     view_machine.h, acceptor.h, candidate.h, leader.h, quorum.h, replies.h
//   disk         view_file.h, watermark_file.h
//   network      vote_links.h, view_codec.h
//
// The protocol classes use no I/O, threads or clock, so that tests can run them in a simulation.
namespace voldfs::replica {

// The parameters of Voter::start(). No callback may block. Those with a `{}` initializer are optional.
struct VoterOptions {
  int folder = -1;                      // The directory .voldfs/replica. The caller keeps it open.
  Id self;                              // This replica's voter id, which is its id in elections.
  bool is_witness = false;              // True for an arbiter, which votes but stores no files.
  uint32_t election_timeout_ms = 2500;  // All times of the protocol derive from this one (see views::Timing).
  Dialer dial;
  // Returns the state of this replica's files. Condition::kUnusable keeps the replica from becoming a candidate. It is
  // called often, on the voter's threads and within start(), serve() and force_promote(), but never on an arbiter.
  std::function<TreeState()> tree_state;
  // Called when state() or promised() has changed, or when the lease has expired or returned. It runs on one of the
  // voter's threads without the voter's locks, possibly before start() has returned.
  std::function<void()> changed;
  // Returns a position that the files will still have after any crash. The other voters remember it, in order to detect
  // a rollback of this replica's disk.
  std::function<Position()> durable_position{};
  // Returns the load of this replica's disk, which is sent with each heartbeat.
  std::function<DiskLoad()> disk_load{};
  // These callbacks produce and receive a report about the mounts (clients) that are searching for the primary
  // (role/mount_reach.h). The report travels with the heartbeats, but plays no part in the protocol.
  std::function<std::vector<std::byte>()> searches{};
  std::function<void(const Id& from, std::span<const std::byte>)> on_searches{};
};

// A copy of what a Voter knows at one moment.
struct VoterState {
  // The newest view in this replica's view file. It may not be committed yet. A replica that has none is called blank.
  std::optional<View> view;
  // Set only while this replica is the primary. It is the newest view of its term that a quorum has stored.
  std::optional<View> led;
  bool is_proposing = false;  // True while a view that follows `led` is not committed yet.
  // When this replica won its term, as a value of boottime_ms(). No earlier primary has held a lease since then.
  int64_t elected_ms = 0;
  // How reliable the election assumed this replica's files to be (position.h lists the conditions). If the condition
  // has become worse, the term must not start, because the view may lack the new boot id that tells clients about lost
  // writes.
  Condition elected_as = Condition::kUnusable;
  // The other replicas that have responded within the election timeout, whether or not they are voters. A replica
  // counts only if it is blank or has the same lineage and generation (see View).
  std::vector<Id> reachable;
  bool can_store = true;       // False while writes of the view file fail or hang. No proposal can complete then.
  bool is_superseded = false;  // True if another replica was promoted by force. This one no longer takes part.
  // is_rolled_back is true while this replica's disk is older than what another voter remembers of it. Such a replica
  // does not become a candidate. was_rolled_back stays true until the process exits.
  bool is_rolled_back = false, was_rolled_back = false;

  friend bool operator==(const VoterState&, const VoterState&) = default;
};

// Runs the view protocol for one replica. It connects the pure state machine (ViewMachine) to a clock, the view file
// and the kVotes links. One thread advances the timeouts and another writes the view file, so that a slow disk never
// delays a heartbeat.
//
// create() is called once, when the replica is initialized. Each run of the replica then calls start(), passes the
// members of the set to set_replicas(), and hands incoming links to serve(). Elections need no further calls: the owner
// waits for VoterOptions::changed, and acts as the primary while state().led is set. Any thread may call any method.
class Voter {
 public:
  // Creates the view file in `folder`, replacing any existing one. If `is_first` is true, this founds a new set with
  // `self` as its only voter and `boot` as its boot id. Otherwise the replica is blank until a primary sends it a view.
  static Result<void> create(int folder, const Id& self, bool is_first, const Id& boot = Id::random());

  // Reads the stored view without starting a voter. Returns nullopt if the replica is blank. Fails with EBADMSG if the
  // file is damaged.
  static Result<std::optional<View>> read_view(int folder);

  // Opens the view file and starts the threads. An error is a message for the administrator.
  static Explained<std::unique_ptr<Voter>> start(VoterOptions options);
  ~Voter();

  // Gives up the lease, makes every call of serve() return, and joins the threads.
  void stop();

  // Sets the replicas to exchange heartbeats with, by their ids in the volume map (the volume's configuration). Unlike
  // voter ids, these ids stay the same when a replica is initialized again. The list may include this replica. Its
  // order breaks ties between equally good candidates, in favor of the earlier one.
  void set_replicas(std::vector<Id> ids_in_map);

  // Answers the heartbeats on an incoming kVotes link, and returns when the link ends.
  void serve(Link& link);

  VoterState state() const;
  // Returns whether that voter has sent a heartbeat over a connection of its own within the election timeout. Without
  // such a connection it cannot ask for this replica's vote, even if it is reachable.
  bool is_dialed_by(const Id& voter) const;

  // Returns the disk load from another replica's last reply. All flags are false if there is no recent reply.
  DiskLoad disk_load_of(const Id& voter) const;

  // Returns the highest term in the view file, so the value never decreases, even across a restart. It increases before
  // the promise is sent to the candidate. This method takes no lock.
  uint64_t promised() const;

  // Returns true if this replica is the primary of `term`, and no other primary can have been elected. This method
  // takes no lock, because every reply to a client calls it.
  bool has_lease(uint64_t term) const;

  // Starts to commit `next`, which is a copy of state().led with different in_sync, voters, min_in_sync or owes_scrub.
  // The primary must remain on the in-sync list. The proposal is complete when `led` shows the change and is_proposing
  // is false. A change of voters takes two views, and the second follows automatically.
  //
  // Returns false if this replica is not the primary, `next` is malformed or based on an outdated view, or another
  // proposal is in progress.
  bool propose(const View& next);

  // Ends this primary's term and lease at once, and lets `successor` become a candidate without waiting. If `successor`
  // is the null id, any replica may be elected, including this one. Does nothing unless this replica is the primary.
  void resign(const Id& successor);

  // Makes this replica the primary and only voter of a new generation, without an election. The administrator uses this
  // when the set has permanently lost its quorum. Returns when the new view is stored. Fails if the replica has no
  // usable copy of the files or cannot write its view file.
  Explained<void> force_promote();

 private:
  class Impl;
  explicit Voter(std::unique_ptr<Impl> impl);

  std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::replica
