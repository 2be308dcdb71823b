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

// The record of a replica that is the only member of a new set.
VoteRecord founding_record(const Id& self, const Id& lineage, uint64_t term, const Id& boot);

// One replica's side of the view protocol (docs/design/views.md), without I/O, threads or a clock. Its driver
//  - calls advance() after every event, and several times per heartbeat interval;
//  - writes acceptor().record() to the disk while the acceptor is dirty, one write at a time;
//  - answers every request with heartbeat();
//  - whenever revision() has changed, sends every replica a request, and answers its last request again.
class ViewMachine {
 public:
  // `random` is new with every start; boot ids are made from it.
  ViewMachine(const Id& self, Timing timing, const VoteRecord& stored, const Id& random, int64_t now_ms);

  void on_request(const Id& from, const Heartbeat& request, int64_t now_ms);
  void on_reply(const Id& from, const Heartbeat& reply, int64_t now_ms);
  void on_stored(const VoteRecord& record, int64_t now_ms) { acceptor_.on_stored(record, now_ms); }
  void on_store_failed() { acceptor_.on_store_failed(); }
  // Somebody remembers that this replica has come so far. `position`: of its tree now. Returns what it has to reach
  // before it stands or votes again, or nothing if it is not behind.
  std::optional<Watermark> on_watermark(Watermark mark, const Position& position, int64_t now_ms);
  void set_rank(uint8_t rank) { self_.rank = rank; }
  // Voter describes these three.
  bool propose(const View& next) { return leader_ && leader_->propose(next); }
  void resign(const Id& successor, int64_t now_ms);
  Explained<void> force_promote(int64_t now_ms);

  void advance(const TreeState& tree, int64_t now_ms);

  // `asked_ms`: the present time for a request; for a reply, that of the request.
  Heartbeat heartbeat(int64_t asked_ms) const;
  uint64_t revision() const { return revision_; }
  bool is_rolled_back() const { return floor_.has_value(); }
  const Acceptor& acceptor() const { return acceptor_; }
  const Leader* leader() const { return leader_ ? &*leader_ : nullptr; }
  const Replies& replies() const { return replies_; }

 private:
  // Takes note of the sender's term. False: the sender is not of our lineage and generation.
  bool admit(const Id& from, const Report& report, int64_t now_ms);
  void forget_others();
  const View* newest_view() const;
  bool is_eligible(int64_t now_ms) const;
  bool is_behind(const Watermark& mark, const Position& position) const;
  bool abstains() const;
  bool owns(uint64_t term) const;
  bool wants_lease(int64_t now_ms) const;
  Id boot_for(uint64_t term) const;

  void run_pre_vote(int64_t now_ms);
  void run_candidate(const Candidate& candidate, int64_t now_ms);
  void run_leader(Leader& leader, int64_t now_ms);
  void step_down(const Id& successor, int64_t now_ms);
  Claim claim() const;
  void update_report(int64_t now_ms);

  Contender self_;
  Timing timing_;
  Id random_;
  int64_t started_ms_;

  Acceptor acceptor_;
  Replies replies_;
  std::optional<Watermark> floor_;  // it was rolled back from here
  uint64_t highest_term_ = 0;       // that another replica has promised
  // At most one of these three exists.
  std::optional<PreVote> pre_vote_;
  std::optional<Candidate> candidate_;
  std::optional<Leader> leader_;

  Report report_;
  uint64_t revision_ = 0;
  int64_t next_heartbeat_ms_ = 0;
};

}  // namespace voldfs::replica::views
