#pragma once

#include <cstdint>
#include <optional>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/replica/view/acceptor.h"
#include "brick/replica/view/candidate.h"
#include "brick/replica/view/heartbeat.h"
#include "brick/replica/view/leader.h"
#include "brick/replica/view/limits.h"
#include "brick/replica/view/replies.h"

namespace voldfs::replica::views {

// Returns the initial record of a replica that is the primary and only member of a new set.
VoteRecord founding_record(const Id& self, const Id& lineage, uint64_t term, const Id& boot);

// One replica's state machine for the view protocol, by which a replica set elects its primary (docs/design/views.md).
// A view names the primary, the in-sync replicas (for which the primary waits before each reply), and the voters; a
// term is the period of one primary. The machine always acts as an Acceptor. When the set has no primary, it may also
// pass through PreVote and Candidate to become the Leader.
//
// The class has no I/O, threads or clock, and is not thread-safe. This lets a simulation test the same code that Voter
// runs in production. The driver passes in the time in milliseconds, and must:
//
//   - call advance() after every event, and several times per heartbeat interval;
//   - write acceptor().record() to the disk while the acceptor is dirty, one write at a time;
//   - answer every request with heartbeat();
//   - whenever revision() has changed, send every replica a request, and answer its last request again.
class ViewMachine {
 public:
  // `stored` is the content of the view file. `random` must be new at every start, because boot ids (View::boot) are
  // derived from it.
  ViewMachine(const Id& self, Timing timing, const VoteRecord& stored, const Id& random, int64_t now_ms);

  // These events deliver a heartbeat from the voter `from`.
  void on_request(const Id& from, const Heartbeat& request, int64_t now_ms);
  void on_reply(const Id& from, const Heartbeat& reply, int64_t now_ms);

  // These events report the result of a write of the view file.
  void on_stored(const VoteRecord& record, int64_t now_ms) { acceptor_.on_stored(record, now_ms); }
  void on_store_failed() { acceptor_.on_store_failed(); }

  // Checks for a rollback of this replica's disk. `mark` is how far some voter remembers this replica to have come, and
  // `position` is the current position of its files. Returns nullopt if the replica is not behind `mark`. Otherwise
  // returns the watermark that it has to reach again. Until then it does not become a candidate, and votes only while
  // all other voters respond.
  std::optional<Watermark> on_watermark(Watermark mark, const Position& position, int64_t now_ms);

  // Sets this replica's place in the volume map (the volume's configuration), which breaks ties between candidates.
  void set_rank(uint8_t rank) { self_.rank = rank; }

  // Starts to commit `next` as the following view. Returns false if this replica is not the primary, `next` is
  // malformed or based on an outdated view, or another proposal is in progress.
  bool propose(const View& next) { return leader_ && leader_->propose(next); }
  // Gives up this primary's term, and asks the voters to prefer `successor`, which may be the null id. Does nothing
  // unless this replica is the primary.
  void resign(const Id& successor, int64_t now_ms);
  // Makes this replica the primary and only voter of a new generation, without an election and without waiting for the
  // disk. Fails if the replica has no usable copy of the files.
  Explained<void> force_promote(int64_t now_ms);

  // Evaluates the timeouts and the replies, and starts, wins or ends a candidacy or term accordingly. `tree` is the
  // current state of this replica's files.
  void advance(const TreeState& tree, int64_t now_ms);

  // Returns the heartbeat to send. For a request, `asked_ms` is the current time. For a reply, it is the asked_ms of
  // the request.
  Heartbeat heartbeat(int64_t asked_ms) const;

  // Returns a counter that increases whenever heartbeats should be sent.
  uint64_t revision() const { return revision_; }
  bool is_rolled_back() const { return floor_.has_value(); }
  const Acceptor& acceptor() const { return acceptor_; }

  // Returns null unless this replica has won the current term.
  const Leader* leader() const { return leader_ ? &*leader_ : nullptr; }
  const Replies& replies() const { return replies_; }

 private:
  // Takes note of the sender's term. Returns false if the heartbeat must be ignored, for example because the sender
  // belongs to another lineage or generation (see View).
  bool admit(const Id& from, const Report& report, int64_t now_ms);
  void forget_others();

  // Returns the newest view among this replica's own and those in the replies, or null if this replica has no view yet.
  const View* newest_view() const;
  bool is_eligible(int64_t now_ms) const;
  bool is_behind(const Watermark& mark, const Position& position) const;

  // Returns true if this replica was rolled back, and must not vote because some other voter does not respond.
  bool abstains() const;

  // Returns true if this replica has promised `term` to itself, and has heard of no higher term.
  bool owns(uint64_t term) const;
  bool wants_lease(int64_t now_ms) const;

  // Returns a boot id that is unique to this run and `term`.
  Id boot_for(uint64_t term) const;

  void run_pre_vote(int64_t now_ms);
  void run_candidate(const Candidate& candidate, int64_t now_ms);
  void run_leader(Leader& leader, int64_t now_ms);
  void step_down(const Id& successor, int64_t now_ms);
  Claim claim() const;

  // Recomputes report_, and increases the revision if the report has changed or a periodic heartbeat is due.
  void update_report(int64_t now_ms);

  Contender self_;
  Timing timing_;
  Id random_;
  // The time at which this object was created.
  int64_t started_ms_;

  Acceptor acceptor_;
  Replies replies_;
  std::optional<Watermark> floor_;  // After a rollback, the watermark that this replica has to reach again.
  uint64_t highest_term_ = 0;       // The highest term that another replica is known to have promised.
  // At most one of the next three members is set.
  std::optional<PreVote> pre_vote_;
  std::optional<Candidate> candidate_;
  std::optional<Leader> leader_;

  Report report_;
  uint64_t revision_ = 0;
  int64_t next_heartbeat_ms_ = 0;
};

}  // namespace voldfs::replica::views
