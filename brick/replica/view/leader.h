#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <utility>

#include "brick/replica/view/replies.h"
#include "brick/replica/view/view.h"

namespace voldfs::replica::views {

inline constexpr int64_t kForever = std::numeric_limits<int64_t>::max();

// The winner of a term: commits its views one at a time, and works out its lease.
class Leader {
 public:
  Leader(View first, Condition elected_as, int64_t now_ms)
      : newest_(std::move(first)), elected_as_(elected_as), elected_ms_(now_ms) {}

  uint64_t term() const { return newest_.term; }
  Condition elected_as() const { return elected_as_; }
  int64_t elected_ms() const { return elected_ms_; }
  const View& newest() const { return newest_; }
  // The newest view of this term that a write quorum has stored.
  const std::optional<View>& committed() const { return committed_; }
  bool is_proposing() const { return !committed_ || committed_->number != newest_.number; }
  // kForever: the leader is a write quorum by itself. 0 until the first view is committed.
  int64_t lease_end_ms() const { return lease_end_ms_; }

  // See Voter::propose().
  bool propose(const View& next);
  // Commits what enough voters have stored, and extends the lease. `stored` is the view in the leader's own file.
  void count(ViewStamp stored, const Replies& replies);
  // Whether a write quorum has answered requests sent since then.
  bool is_in_contact(const Replies& replies, int64_t since_ms) const;

 private:
  void commit();
  void extend_lease(const View& view, const Replies& replies);

  View newest_;
  std::optional<View> committed_;
  Condition elected_as_;
  int64_t elected_ms_;
  int64_t lease_end_ms_ = 0;
};

}  // namespace voldfs::replica::views
