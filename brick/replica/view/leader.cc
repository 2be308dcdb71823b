#include "brick/replica/view/leader.h"

#include <algorithm>

#include "brick/base/check.h"
#include "brick/replica/view/quorum.h"

namespace voldfs::replica::views {

bool Leader::propose(const View& next) {
  if (is_proposing() || next.stamp() != newest_.stamp()) return false;
  View view = newest_;
  ++view.number;
  view.in_sync = next.in_sync;
  view.min_in_sync = next.min_in_sync;
  view.owes_scrub = next.owes_scrub;
  view.voters = next.voters;
  if (!std::ranges::is_permutation(next.voters, newest_.voters)) view.old_voters = newest_.voters;
  if (!is_well_formed(view)) return false;
  newest_ = std::move(view);
  return true;
}

void Leader::count(ViewStamp stored, const Replies& replies) {
  const auto has_stored = [&](const Id& voter) {
    const Heartbeat* reply = replies.find(voter);
    return voter == newest_.primary || (reply != nullptr && reply->report.stored.stamp() == newest_.stamp());
  };
  if (is_proposing() && stored == newest_.stamp() && is_write_quorum(newest_, has_stored)) commit();
  CHECK(committed_ || lease_end_ms_ == 0);  // LEASE
  if (!committed_) return;
  const View& view = *committed_;
  extend_lease(view, replies);
  const auto is_primary = [&](const Id& voter) { return voter == view.primary; };
  CHECK(lease_end_ms_ != kForever || is_write_quorum(view, is_primary));                                 // JOINT_LEASE
  CHECK(newest_.old_voters == view.voters || std::ranges::is_permutation(newest_.voters, view.voters));  // JOINT
  CHECK(newest_.number - view.number <= 1);  // ONE_AT_A_TIME
  CHECK(view.stamp() <= stored);             // STORE_FIRST
}

bool Leader::is_in_contact(const Replies& replies, int64_t since_ms) const {
  return is_write_quorum(committed_ ? *committed_ : newest_, [&](const Id& voter) {
    return voter == newest_.primary || replies.find(voter, since_ms) != nullptr;
  });
}

void Leader::commit() {
  committed_ = newest_;
  if (newest_.old_voters.empty()) return;
  // In the next view the new voters can elect a primary without the old ones, so a lease that only the old voters have
  // granted must end.
  lease_end_ms_ = 0;
  newest_.old_voters.clear();
  ++newest_.number;
}

void Leader::extend_lease(const View& view, const Replies& replies) {
  const auto granted_until = [&](const Id& voter) -> int64_t {
    if (voter == view.primary) return kForever;  // The primary steps down before it promises a term to another replica.
    const Heartbeat* reply = replies.find(voter);
    return reply != nullptr && reply->report.stored.has_promised(view.term, view.primary) ? reply->lease_end_ms : 0;
  };
  const auto extend_to = [&](int64_t end_ms) {
    if (end_ms <= lease_end_ms_) return;
    if (is_write_quorum(view, [&](const Id& voter) { return granted_until(voter) >= end_ms; })) lease_end_ms_ = end_ms;
  };
  extend_to(kForever);
  for (const auto& [from, reply] : replies.all()) extend_to(reply.lease_end_ms);
}

}  // namespace voldfs::replica::views
