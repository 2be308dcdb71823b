#include "brick/replica/view/view_machine.h"

#include <algorithm>
#include <utility>

#include "brick/base/check.h"
#include "brick/replica/view/quorum.h"

namespace voldfs::replica::views {
namespace {

View founding_view(const Id& self, const Id& lineage, uint64_t term, const Id& boot) {
  View view;
  view.lineage = lineage;
  view.term = term;
  view.number = 1;
  view.primary = view.founder = self;
  view.in_sync = view.voters = {self};
  view.boot = boot;
  return view;
}

}  // namespace

VoteRecord founding_record(const Id& self, const Id& lineage, uint64_t term, const Id& boot) {
  return {term, self, founding_view(self, lineage, term, boot)};
}

ViewMachine::ViewMachine(const Id& self, Timing timing, const VoteRecord& stored, const Id& random, int64_t now_ms)
    : self_{self, {}, 0},
      timing_(timing),
      random_(random),
      started_ms_(now_ms),
      acceptor_(self, timing, stored, now_ms) {
  CHECK(acceptor_.is_bound(now_ms) || stored.promised_to.is_none() || stored.promised_to == self);  // BOUND_AT_START
  update_report(now_ms);
}

void ViewMachine::on_request(const Id& from, const Heartbeat& request, int64_t now_ms) {
  const Report& report = request.report;
  if (!admit(from, report, now_ms) || report.stored.promised_to != from || !report.stored.view) return;
  const bool may_promise = !floor_ || (!abstains() && newest_view()->is_in_sync(from));
  const auto [term, owner] = std::pair(acceptor_.record().promised, acceptor_.record().promised_to);
  const bool may_move_on = report.stored.promised > term && !acceptor_.is_bound(now_ms);
  if (report.claim == Claim::kCandidate && may_promise) acceptor_.promise(report.stored.promised, from, now_ms);
  CHECK(may_move_on || acceptor_.record().has_promised(term, owner));  // ONE_PROMISE, BOUND
  if (report.claim != Claim::kPrimary) return;

  const bool was_blank = !acceptor_.record().view;
  if (!acceptor_.accept(*report.stored.view, now_ms)) return;
  if (was_blank) forget_others();
  if (report.wants_lease) acceptor_.grant_lease(request.asked_ms, now_ms);
}

void ViewMachine::on_reply(const Id& from, const Heartbeat& reply, int64_t now_ms) {
  if (reply.asked_ms > now_ms || !admit(from, reply.report, now_ms)) return;
  // A voter that has just become free may have refused us, so ask again at once.
  const Heartbeat* last = replies_.find(from);
  if (candidate_ && last != nullptr && !last->report.bound_to.is_none() && reply.report.bound_to.is_none()) ++revision_;
  replies_.put(from, reply);
}

std::optional<Watermark> ViewMachine::on_watermark(Watermark mark, const Position& position, int64_t now_ms) {
  if (!is_behind(mark, position)) return std::nullopt;
  // This replica may have stored any view of the term that it has forgotten.
  if (mark.promised > acceptor_.record().promised) mark.view = std::max(mark.view, {mark.promised, 0});
  floor_ = mark.joined(floor_.value_or(mark));
  step_down({}, now_ms);
  acceptor_.refuse_before(mark.promised, now_ms);
  return floor_;
}

// Returns true if this replica's state is older than `mark`. The checkpoint is ignored for a tree without a position,
// which has discarded its history and will be compared in full. A mark from before a forced promotion does not count.
bool ViewMachine::is_behind(const Watermark& mark, const Position& position) const {
  const VoteRecord& own = acceptor_.record();
  if (generation_of(own.stamp().term) > generation_of(mark.promised)) return false;
  const bool has_checkpoint =
      position != Position{} && generation_of(mark.checkpoint.term) >= generation_of(own.stamp().term);
  return own.promised < mark.promised || own.stamp() < mark.view || (has_checkpoint && position < mark.checkpoint);
}

// A replica that was rolled back may have forgotten any view. Once all other voters respond, it knows every view that
// still exists.
bool ViewMachine::abstains() const {
  if (!floor_) return false;
  const View* view = newest_view();
  const auto answers = [this](const Id& voter) { return voter == self_.id || replies_.find(voter) != nullptr; };
  return view == nullptr || !std::ranges::all_of(view->voters, answers) ||
         !std::ranges::all_of(view->old_voters, answers);
}

void ViewMachine::resign(const Id& successor, int64_t now_ms) {
  if (leader_) step_down(successor, now_ms);
}

Explained<void> ViewMachine::force_promote(int64_t now_ms) {
  const VoteRecord& record = acceptor_.record();
  if (!record.view || self_.tree.condition == Condition::kUnusable) {
    return explain(
        "This replica has no complete copy of the files, because it is an arbiter, is new, is only partly healed, "
        "or is stopping. Promote another replica.");
  }
  const uint64_t generations = generation_of(record.promised) + 1 - record.view->generation();
  const uint64_t term = record.view->term + (generations << kGenerationShift) + 1;
  View view = founding_view(self_.id, record.view->lineage, term, boot_for(term));
  view.number = record.view->number + 1;
  view.owes_scrub = true;

  step_down({}, now_ms);
  forget_others();
  acceptor_.accept(view, now_ms);
  leader_.emplace(std::move(view), Condition::kLostCache, now_ms);
  return {};
}

void ViewMachine::advance(const TreeState& tree, int64_t now_ms) {
  self_.tree = {tree.condition, tree.is_modified_out_of_band ? Position{} : tree.position};  // Unmodified copies win.
  if (floor_ && !is_behind(*floor_, tree.position)) floor_.reset();
  // A rolled-back replica reports a lost cache, so that no other replica defers to it.
  if (floor_) self_.tree.condition = std::min(tree.condition, Condition::kLostCache);
  replies_.drop_asked_before(now_ms - timing_.election_timeout_ms);
  if (candidate_) run_candidate(*candidate_, now_ms);
  if (leader_) run_leader(*leader_, now_ms);
  if (!candidate_ && !leader_) run_pre_vote(now_ms);
  CHECK(!leader_ || (owns(leader_->term()) && !candidate_ && !pre_vote_));  // LEASE: a later promise ends the term.
  update_report(now_ms);
}

Heartbeat ViewMachine::heartbeat(int64_t asked_ms) const {
  const VoteRecord &told = report_.stored, &stored = acceptor_.stored();
  CHECK(told.promised <= stored.promised && told.stamp() <= stored.stamp());  // SYNC_PROMISE, SYNC_VIEW
  return {report_, self_.tree.position, asked_ms, acceptor_.lease_end_ms()};
}

bool ViewMachine::admit(const Id& from, const Report& report, int64_t now_ms) {
  const VoteRecord& ours = acceptor_.record();
  const VoteRecord& theirs = report.stored;
  if (from == self_.id) return false;
  if (ours.view) {
    if (theirs.view && theirs.view->lineage != ours.view->lineage) return false;
    const uint32_t generation = ours.view->generation();
    if (generation_of(theirs.promised) > generation) {
      if (theirs.view) acceptor_.supersede(generation_of(theirs.promised), now_ms);
      return false;
    }
    if (ours.is_superseded()) return false;
    if (theirs.view && (theirs.view->generation() != generation || theirs.view->founder != ours.view->founder))
      return false;
  }

  highest_term_ = std::max(highest_term_, theirs.promised);
  const bool has_left_our_term =
      theirs.promised > ours.promised || (theirs.promised == ours.promised && report.claim == Claim::kNone);
  if (from == ours.promised_to && has_left_our_term) acceptor_.release(report.successor, now_ms);
  return true;
}

// This is called when the replica enters a lineage or a generation, because what it has heard so far may belong to
// another one.
void ViewMachine::forget_others() {
  replies_ = {};
  highest_term_ = 0;
}

// Every reply is of this replica's lineage and generation (see admit()), so the stamps are comparable.
const View* ViewMachine::newest_view() const {
  const std::optional<View>& own = acceptor_.record().view;
  if (!own) return nullptr;
  const View* newest = &*own;
  for (const Replies::Entry& entry : replies_.all()) {
    const std::optional<View>& view = entry.reply.report.stored.view;
    if (view && view->stamp() > newest->stamp()) newest = &*view;
  }
  return newest;
}

bool ViewMachine::is_eligible(int64_t now_ms) const {
  const View* view = newest_view();
  if (view == nullptr || !view->is_in_sync(self_.id) || self_.tree.condition == Condition::kUnusable) return false;
  if (floor_ || acceptor_.record().is_superseded() || !acceptor_.can_store(now_ms)) return false;
  // Worse candidates should wait for a replica that is still connecting, but not for one that is cut off from the
  // voters.
  if (now_ms - started_ms_ < timing_.election_timeout_ms) return true;
  return is_election_quorum(*view, self_.id, [&](const Id& voter) {
    const Heartbeat* reply = replies_.find(voter);
    return reply != nullptr && reply->report.can_store;
  });
}

// A replica that has promised a higher term can never follow this one, so even a failed candidacy ends a term.
bool ViewMachine::owns(uint64_t term) const {
  return acceptor_.record().has_promised(term, self_.id) && highest_term_ <= term;
}

// A primary that can send but not receive must not keep the voters bound, or they could never elect another one.
bool ViewMachine::wants_lease(int64_t now_ms) const {
  return leader_ && leader_->is_in_contact(replies_, now_ms - timing_.lease_ms());
}

Id ViewMachine::boot_for(uint64_t term) const {
  Id boot = random_;
  for (size_t i = 0; i < sizeof term; ++i)
    boot.bytes[boot.bytes.size() - 1 - i] ^= static_cast<uint8_t>(term >> (8 * i));
  return boot;
}

void ViewMachine::run_pre_vote(int64_t now_ms) {
  const View* view = newest_view();
  if (view == nullptr || acceptor_.is_bound(now_ms) || !is_eligible(now_ms)) {
    pre_vote_.reset();
    return;
  }
  if (!pre_vote_) {
    pre_vote_.emplace(timing_, now_ms);
    ++revision_;
  }
  if (!pre_vote_->should_stand(self_, *view, acceptor_.successor(now_ms), replies_, now_ms)) return;
  pre_vote_.reset();
  const uint64_t term = std::max(highest_term_, acceptor_.record().promised) + 1;
  candidate_.emplace(self_.id, term, *view, self_.tree.condition);
  acceptor_.promise(term, self_.id, now_ms);
}

void ViewMachine::run_candidate(const Candidate& candidate, int64_t now_ms) {
  const Candidate::Outcome outcome = candidate.count(replies_, self_.tree.condition);
  if (outcome == Candidate::Outcome::kLost || !owns(candidate.term()) || !acceptor_.can_store(now_ms)) {
    step_down({}, now_ms);
  } else if (outcome == Candidate::Outcome::kWon && !acceptor_.is_dirty()) {
    View first = candidate.first_view(boot_for(candidate.term()));
    CHECK(first.is_in_sync(self_.id) && candidate.condition() != Condition::kUnusable);          // SUCCESSION
    CHECK(newest_view()->stamp() <= candidate.base().stamp());                                   // NEWEST_VIEW
    CHECK(acceptor_.stored().has_promised(first.term, self_.id));                                // SYNC_PROMISE
    CHECK(candidate.condition() > Condition::kLostCache || first.boot == boot_for(first.term));  // NEW_BOOT
    leader_.emplace(std::move(first), candidate.condition(), now_ms);
    candidate_.reset();
  }
}

void ViewMachine::run_leader(Leader& leader, int64_t now_ms) {
  const bool can_begin = acceptor_.can_store(now_ms) && self_.tree.condition != Condition::kUnusable;
  if (!owns(leader.term()) || (!leader.committed() && !can_begin)) {
    step_down({}, now_ms);
    return;
  }
  leader.count(acceptor_.stored().stamp(), replies_);
  acceptor_.accept(leader.newest(), now_ms);
  if (wants_lease(now_ms)) acceptor_.grant_lease(now_ms, now_ms);
}

void ViewMachine::step_down(const Id& successor, int64_t now_ms) {
  pre_vote_.reset();
  candidate_.reset();
  leader_.reset();
  if (acceptor_.record().promised_to == self_.id) acceptor_.release(successor, now_ms);
}

// A replica announces its term or view only after it has stored it, so that it cannot reuse either after a restart.
Claim ViewMachine::claim() const {
  const VoteRecord& stored = acceptor_.stored();
  if ((!leader_ && !candidate_) || stored.promised != acceptor_.record().promised) return Claim::kNone;
  return stored.stamp().term == stored.promised ? Claim::kPrimary : Claim::kCandidate;
}

void ViewMachine::update_report(int64_t now_ms) {
  Report report{.stored = acceptor_.stored(),
                .claim = claim(),
                .wants_lease = wants_lease(now_ms),
                .bound_to = acceptor_.is_bound(now_ms) ? acceptor_.record().promised_to : Id{},
                .can_store = acceptor_.can_store(now_ms) && !abstains(),
                .is_eligible = is_eligible(now_ms),
                .rank = self_.rank,
                .condition = self_.tree.condition,
                .successor = acceptor_.successor(now_ms)};
  if (report == report_ && now_ms < next_heartbeat_ms_) return;
  report_ = std::move(report);
  next_heartbeat_ms_ = now_ms + timing_.heartbeat_ms();
  ++revision_;
}

}  // namespace voldfs::replica::views
