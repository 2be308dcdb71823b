#include "brick/replica/view/candidate.h"

#include <tuple>

#include "brick/base/check.h"
#include "brick/replica/view/quorum.h"

namespace voldfs::replica::views {
namespace {

bool has_all_acknowledged(Condition condition) { return condition > Condition::kLostCache; }

// A greater score means a better candidate.
auto score(const Contender& contender, const Id& successor) {
  return std::tuple(has_all_acknowledged(contender.tree.condition), contender.id == successor, contender.tree,
                    -contender.rank, contender.id);
}

bool would_promise(const Report& voter, const Id& candidate) {
  return voter.can_store && (voter.bound_to.is_none() || voter.bound_to == candidate);
}

}  // namespace

bool PreVote::should_stand(const Contender& self, const View& view, const Id& successor, const Replies& replies,
                           int64_t now_ms) {
  const auto is_willing = [&](const Id& voter) {
    const Heartbeat* reply = replies.find(voter, started_ms_);
    return reply != nullptr && would_promise(reply->report, self.id);
  };
  if (!is_election_quorum(view, self.id, is_willing)) {
    quorum_since_ms_.reset();
    return false;
  }
  const int64_t since_ms = quorum_since_ms_.value_or(now_ms);
  quorum_since_ms_ = since_ms;

  const bool has_lost_cache = !has_all_acknowledged(self.tree.condition);
  if (self.id == successor && !has_lost_cache) return true;

  bool is_one_missing = false;
  for (const Id& other : view.in_sync) {
    if (other == self.id) continue;
    const Heartbeat* reply = replies.find(other, started_ms_);
    // A replica that is stopping reports itself as unusable, but may return with the changes that this one has lost.
    if (reply == nullptr || (has_lost_cache && reply->report.condition == Condition::kUnusable)) {
      is_one_missing = true;
      continue;
    }
    const Contender rival{other, {reply->report.condition, reply->position}, reply->report.rank};
    if (has_lost_cache && has_all_acknowledged(rival.tree.condition)) return false;
    if (reply->report.is_eligible && score(rival, successor) > score(self, successor)) return false;
  }
  return !is_one_missing ||
         now_ms - since_ms >= (has_lost_cache ? timing_.lost_cache_wait_ms() : timing_.heartbeat_ms());
}

Candidate::Outcome Candidate::count(const Replies& replies, Condition condition) const {
  // With a worse tree or a newer view, the pre-vote might have had a different result.
  if (condition < condition_) return Outcome::kLost;
  for (const auto& [from, reply] : replies.all()) {
    if (reply.report.stored.stamp() > base_.stamp()) return Outcome::kLost;
  }

  const auto has_promised = [&](const Id& voter) {
    const Heartbeat* reply = replies.find(voter);
    return reply != nullptr && reply->report.stored.has_promised(term_, self_);
  };
  if (is_election_quorum(base_, self_, has_promised)) {
    // MAJORITY: the voters that have not promised cannot commit a view. The exception is the rule ALONE_IS_QUORUM.
    CHECK(!is_write_quorum(base_, [&](const Id& voter) { return voter != self_ && !has_promised(voter); }) ||
          (base_.in_sync.size() == 1 && is_write_quorum(base_, [&](const Id& voter) { return voter == self_; })));
    return Outcome::kWon;
  }

  const auto may_promise = [&](const Id& voter) {
    const Heartbeat* reply = replies.find(voter);
    if (reply == nullptr) return false;
    return has_promised(voter) || (reply->report.stored.promised < term_ && would_promise(reply->report, self_));
  };
  return is_election_quorum(base_, self_, may_promise) ? Outcome::kOpen : Outcome::kLost;
}

View Candidate::first_view(const Id& new_boot) const {
  View view = base_;
  view.term = term_;
  ++view.number;
  view.primary = self_;
  if (!has_all_acknowledged(condition_)) {
    view.boot = new_boot;
    view.owes_scrub = true;
  }
  return view;
}

}  // namespace voldfs::replica::views
