#pragma once

#include <functional>
#include <set>

#include "brick/base/mutex.h"
#include "brick/replica/role/damage_policy.h"
#include "brick/replica/role/link_opener.h"
#include "brick/replica/role/membership.h"
#include "brick/replica/tree/recording_disk.h"
#include "brick/replica/verify/verify.h"

namespace voldfs::replica {

class Verifier;

// Carries out the damage policy (damage_policy.h) for a primary. Requests, heals and the Verifier call it when they
// meet damage. It works on the caller's thread, which may be any, and which must not be inside a change of the tree.
class DamageResponse final : public DamageSink {
 public:
  struct Hooks {
    std::function<void(const Id& successor)> hand_over_at_once;  // The successor runs the requests under way again.
    // With `demands_heal` the successor knows no marks, and has to find this replica inexact.
    std::function<void(const Id& successor, bool demands_heal)> hand_over;
    std::function<void()> recall_grants;
  };

  // `verifier` and `disk` need not be constructed yet.
  DamageResponse(Term& term, Membership& membership, Verifier& verifier, RecordingDisk& disk, Hooks hooks)
      : term_(term),
        membership_(membership),
        verifier_(verifier),
        disk_(disk),
        hooks_(std::move(hooks)),
        opener_(term) {}

  bool admits(const InodeKey& key) override;
  void on_unreadable(const Item& item) override;
  bool on_lost_inode(const InodeKey& key) override;
  void on_foreign_entry(int dir, const InodeKey& key) override;
  Result<bool> verify_before_use(int fd, const InodeKey& key, UnverifiedLevel tolerated) override {
    return check(Trigger::kOutOfBand, fd, key, tolerated);
  }
  Result<void> check_copies(const Item& item) override { return check_range(Trigger::kMove, item); }
  void suspect_other_copies(const InodeKey& key) override;
  Result<void> verify_own_copy(const Item& item) override { return check_range(Trigger::kCopy, item); }
  // The kernel has found damaged metadata, and the inode is not known. `name`: the request's, if any.
  void on_corruption(std::string_view name);

  // See HealHost for these two.
  bool hand_over_for_damage(const Item& damaged) {
    return find_readable_copy(Trigger::kHealUnreadable, damaged) == Action::kHandOver;
  }
  Result<bool> verify_before_heal(int fd, const InodeKey& key) {
    return check(Trigger::kHealOutOfBand, fd, key, UnverifiedLevel::kUnconfirmed);
  }

  // Judges the differences that the Verifier has found, and has each replica mark its copies. The inodes in `marked`
  // were compared whole, and lose their marks where they are sound. `source` is as for rank_copies().
  Result<std::vector<RankedDifference>> mark_copies(ComparisonGroup& group, std::vector<Difference> differences,
                                                    const std::set<InodeKey>& marked, const Id& source);
  // Takes the next step of their repair, if there is one. That changes the replicas in sync, or ends the term.
  Result<bool> repair(const ComparisonGroup& group, std::span<const RankedDifference> all);

  // Ends all waits for other replicas.
  void cancel() { opener_.cancel(); }

 private:
  using Action = DamageRule::Action;
  // Gets this replica and the current secondaries. EAGAIN means that another thread is examining the same inode.
  using Examine = std::function<Result<std::vector<RankedDifference>>(const std::vector<Id>& voters)>;

  // Asks the policy and acts, until it has decided. Returns the last action.
  Action resolve(Trigger trigger, const InodeKey& key, const Examine& examine);
  // Brings the facts about the set up to date. Returns this replica and the current secondaries.
  std::vector<Id> observe(DamageFacts& facts) const;

  Action find_readable_copy(Trigger trigger, const Item& item);
  Result<bool> check(Trigger trigger, int fd, const InodeKey& key, UnverifiedLevel tolerated);
  Result<std::vector<RankedDifference>> compare_out_of_band(const std::vector<Id>& voters, int fd, const InodeKey& key,
                                                            UnverifiedLevel tolerated);
  Result<void> check_range(Trigger trigger, const Item& item);
  Result<std::vector<RankedDifference>> compare(const std::vector<Id>& voters, const VerifyScope& scope);
  std::vector<RankedDifference> rank_all(std::vector<Difference> differences, const std::vector<Id>& voters,
                                         const Id& source);

  Term& term_;
  Membership& membership_;
  Verifier& verifier_;
  RecordingDisk& disk_;
  const Hooks hooks_;
  LinkOpener opener_;
  const int64_t began_ms_ = boottime_ms();
  Mutex<LockLevel::kLeaf> mutex_;
  std::set<InodeKey> comparing_ GUARDED_BY(mutex_);
  std::unique_ptr<ComparisonGroup> spare_group_ GUARDED_BY(mutex_);  // saves the connections for each inode
};

}  // namespace voldfs::replica
