#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "brick/base/id.h"
#include "brick/replica/view/limits.h"
#include "brick/replica/view/position.h"
#include "brick/replica/view/replies.h"
#include "brick/replica/view/view.h"

namespace voldfs::replica::views {

// What candidates are compared by.
struct Contender {
  Id id;
  TreeState tree;
  uint8_t rank = 0;
};

// Decides when an eligible replica without a primary stands. It changes no term, so a replica that is cut off or merely
// second best disturbs nobody. Only replies to requests since its start count.
class PreVote {
 public:
  PreVote(Timing timing, int64_t now_ms) : timing_(timing), started_ms_(now_ms) {}

  // `view` is the newest one known. `successor` may be none.
  bool should_stand(const Contender& self, const View& view, const Id& successor, const Replies& replies,
                    int64_t now_ms);

 private:
  Timing timing_;
  int64_t started_ms_;
  // Waits for better candidates count from here, lest they run out while this replica is cut off itself.
  std::optional<int64_t> quorum_since_ms_;
};

// One attempt to win `term` and to continue from the view `base`.
class Candidate {
 public:
  enum class Outcome : uint8_t { kOpen, kWon, kLost };

  Candidate(const Id& self, uint64_t term, View base, Condition condition)
      : self_(self), term_(term), base_(std::move(base)), condition_(condition) {}

  uint64_t term() const { return term_; }
  const View& base() const { return base_; }
  Condition condition() const { return condition_; }
  // Takes the candidate's own promise for granted. `condition` is that of its tree now.
  Outcome count(const Replies& replies, Condition condition) const;
  // `new_boot` is used if the candidate has lost its cache.
  View first_view(const Id& new_boot) const;

 private:
  Id self_;
  uint64_t term_;
  View base_;
  Condition condition_;
};

}  // namespace voldfs::replica::views
