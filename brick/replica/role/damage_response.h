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

// Handles damaged copies on the primary of a replica set. When a request, a heal or the background Verifier finds an
// inode that is unreadable, or that another program has modified directly in the brick ("out of band"), it calls this
// class. The class gathers the facts, asks the damage policy (damage_policy.h) what to do, and does it, until the
// policy has reached a final decision. All I/O and waiting happens here, so that the policy can be a pure function.
//
// If a secondary has the intact copy, the primary hands its role to that secondary before it replies. The client
// resends the request to the successor, and so it sees no error.
//
// The Primary owns one DamageResponse for its term. The methods run on the caller's thread, which may be any thread.
// They may wait for other replicas, and must not be called during a change of the tree, because a comparison may have
// to wait until all changes have finished.
class DamageResponse final : public DamageSink {
 public:
  // The actions that only the Primary can take.
  struct Hooks {
    // Cuts the stream, so that no further update is replicated, and ends the term. The successor runs the unfinished
    // requests again.
    std::function<void(const Id& successor)> hand_over_at_once;
    // Ends the term after the running requests have finished. `demands_heal` is set if a replica runs a release that
    // does not know damage marks. This replica then declares its copy inexact, so that the successor heals it.
    std::function<void(const Id& successor, bool demands_heal)> hand_over;
    // Recalls the grants that let mounts cache data or read it from a secondary, after a wrong copy may have been read.
    std::function<void()> recall_grants;
  };

  // The references must stay valid while this object is in use. The constructor only stores them, so `verifier` and
  // `disk` need not be constructed yet.
  DamageResponse(Term& term, Membership& membership, Verifier& verifier, RecordingDisk& disk, Hooks hooks)
      : term_(term),
        membership_(membership),
        verifier_(verifier),
        disk_(disk),
        hooks_(std::move(hooks)),
        opener_(term) {}

  // These methods implement DamageSink, through which the RecordingDisk reports what the clients' requests find. They
  // are documented in tree/damage_sink.h.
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
  // Handles damaged file system metadata that the kernel has reported for an unknown inode. It records that the disk
  // needs fsck, and hands over the primary role if there is a successor. It acts at most once in Timeouts::stable_ms().
  // `name` is the file name in the request, and may be empty.
  void on_corruption(std::string_view name);

  // Called when a heal cannot read `damaged`. Returns true if the primary hands over to a replica that can read it.
  bool hand_over_for_damage(const Item& damaged) {
    return find_readable_copy(Trigger::kHealUnreadable, damaged) == Action::kHandOver;
  }
  // Called before a heal copies an inode that was modified out of band. Returns true if the copies were compared and
  // the primary's copy may be used, and false if there was no other copy to compare. Fails with EIO if it must not be
  // used.
  Result<bool> verify_before_heal(int fd, const InodeKey& key) {
    return check(Trigger::kHealOutOfBand, fd, key, UnverifiedLevel::kUnconfirmed);
  }

  // Ranks the copies in each difference that the Verifier has found, and makes each replica record a damage mark for
  // its wrong copies in its quarantine. `marked` lists previously marked inodes that have been compared completely.
  // Their intact copies lose the mark. `source` is the replica whose copy wins a tie, or a null Id.
  Result<std::vector<RankedDifference>> mark_copies(ComparisonGroup& group, std::vector<Difference> differences,
                                                    const std::set<InodeKey>& marked, const Id& source);
  // Starts the next step of the repair of `all`, and returns whether there was one. The step is either a heal, which
  // takes a secondary off the in-sync list, or a hand-over, which ends the term.
  Result<bool> repair(const ComparisonGroup& group, std::span<const RankedDifference> all);

  // Aborts all present and future exchanges with other replicas. The Primary calls it when the term ends.
  void cancel() { opener_.cancel(); }

 private:
  using Action = DamageRule::Action;
  // Examines the copies of one inode. `voters` lists this replica and then the current secondaries (those that have
  // every acknowledged change). The function fails with EAGAIN if another thread is examining the same inode.
  using Examine = std::function<Result<std::vector<RankedDifference>>(const std::vector<Id>& voters)>;

  // Asks the policy and carries out its actions until one of them is final. Returns that action.
  Action resolve(Trigger trigger, const InodeKey& key, const Examine& examine);
  // Updates the facts about the set. Returns this replica followed by the current secondaries.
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
  // The inodes that some thread is comparing in check().
  std::set<InodeKey> comparing_ GUARDED_BY(mutex_);
  // The group of the last comparison. It is reused, so that not every inode needs new connections.
  std::unique_ptr<ComparisonGroup> spare_group_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
