#pragma once

#include <functional>
#include <set>

#include "brick/replica/role/membership.h"
#include "brick/replica/role/verifier.h"
#include "brick/replica/tree/doubt.h"

namespace voldfs::replica {

// What a primary does before it serves, changes or copies an inode that another program has touched: it compares the
// copies in sync, on the caller's thread (docs/design/damage.md). Any thread, outside of any change.
class TouchResponse {
 public:
  struct Compared {
    std::vector<Id> voters;
    std::optional<Difference> difference;
  };
  struct Hooks {
    // EBUSY: try again.
    std::function<Result<Compared>(const VerifyScope&)> compare;
    // As Repairer::Hooks::adopt.
    std::function<Result<void>(const InodeKey&)> adopt;
    // Ends the term as a kill would, unless this inode has done so too often.
    std::function<void(const InodeKey&, const Id& successor)> hand_over;
  };

  TouchResponse(Term& term, Membership& membership, Verifier& verifier, Hooks hooks)
      : term_(term), membership_(membership), verifier_(verifier), hooks_(std::move(hooks)) {}

  // See DamageSink::vouch(). `target`: the voter whose heal asks; none: a request does.
  Result<bool> vouch(int fd, const InodeKey& key, Doubt tolerated, const Id& target);

 private:
  // Whether a copy to compare with is worth waiting for.
  bool is_one_coming(std::span<const MemberState> members, bool is_touched, const Id& target) const;
  Result<void> compare_in_turn(int fd, const InodeKey& key, Doubt tolerated);
  Result<void> compare(int fd, const InodeKey& key, Doubt tolerated);
  // EIO: this copy has lost.
  Result<void> judge_own(const Difference& difference, std::span<const Id> voters);

  Term& term_;
  Membership& membership_;
  Verifier& verifier_;
  const Hooks hooks_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::set<InodeKey> comparing_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
