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

namespace voldfs::replica {

struct VoterOptions {
  int folder = -1;  // .voldfs/replica; borrowed
  Id self;          // voter id
  bool is_witness = false;
  uint32_t election_timeout_ms = 2500;
  Dialer dial;
  // Called often, on the voter's threads and in serve() and force_promote(); must not block.
  // kUnusable: do not stand for election.
  std::function<TreeState()> tree_state;
  // state() or promised() has changed, or a lease has ended or is back. Called on one of the voter's threads without
  // its locks, perhaps before start() returns; must not block.
  std::function<void()> changed;
  // No crash takes the tree behind this position. Must not block. May be empty.
  std::function<Position()> durable_position{};
  std::function<DiskLoad()> disk_load{};  // likewise
  // A report that travels with the heartbeats and has no part in the protocol (role/mount_reach.h). Likewise.
  std::function<std::vector<std::byte>()> searches{};
  std::function<void(const Id& from, std::span<const std::byte>)> on_searches{};
};

struct VoterState {
  std::optional<View> view;  // the newest that is stored here; a quorum may not have it
  std::optional<View> led;   // we are primary: the newest view of our term that a quorum has stored
  bool is_proposing = false;
  int64_t elected_ms = 0;  // on the clock of brick/base/clock.h; no earlier primary has had a lease since
  // What the election assumed of our tree. With a worse tree the term must not begin: it may lack a new boot id.
  Condition elected_as = Condition::kUnusable;
  // The other replicas that have answered within the election timeout, voters or not, if they are blank or of our
  // lineage and generation.
  std::vector<Id> reachable;
  bool can_store = true;       // false while writes of the view file fail or hang: no proposal ends
  bool is_superseded = false;  // another replica was promoted by force; this one takes no part any more
  // Its disk is behind what another voter remembers, so it does not stand; or that was so in this process.
  bool is_rolled_back = false, was_rolled_back = false;

  friend bool operator==(const VoterState&, const VoterState&) = default;
};

// A replica's part in the view protocol (docs/design/views.md): runs the state machine with threads, a clock, the view
// file and kVotes links. Any thread.
class Voter {
 public:
  // Makes the view file, in place of any other. `is_first`: founds a set whose only voter is `self`, with
  // `boot` as its boot id.
  static Result<void> create(int folder, const Id& self, bool is_first, const Id& boot = Id::random());
  // Nothing: the replica is blank. EBADMSG: the file is damaged.
  static Result<std::optional<View>> read_view(int folder);

  static Explained<std::unique_ptr<Voter>> start(VoterOptions options);
  ~Voter();
  // Gives up the lease, and ends every serve().
  void stop();

  // Whom to talk to, in order of preference. May hold this replica.
  void set_replicas(std::vector<Id> ids_in_map);
  // Answers on an incoming kVotes link until it ends.
  void serve(Link& link);

  VoterState state() const;
  // Of another replica, by its last heartbeat.
  DiskLoad disk_load_of(const Id& voter) const;
  // The highest term in the view file, so no restart lowers it. It rises before the promise leaves. Lock-free.
  uint64_t promised() const;
  // Whether we are the primary of `term`, and no other can have been elected. Lock-free.
  bool has_lease(uint64_t term) const;

  // Starts to store `next`, a copy of `led` with other in_sync, voters, min_in_sync or owes_scrub; it is done when
  // `led` shows it and is_proposing is false. A change of voters runs both of its views. The primary must stay in sync.
  // False: `next` is not well formed, another proposal is under way, or `led` is outdated.
  bool propose(const View& next);
  // Ends our term and lease at once, and lets `successor` stand without a wait. None: anybody may, this replica too.
  void resign(const Id& successor);
  // Makes this replica the only voter of a new generation. Returns once that is stored.
  Explained<void> force_promote();

 private:
  class Impl;
  explicit Voter(std::unique_ptr<Impl> impl);

  std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::replica
