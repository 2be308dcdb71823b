#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/base/status/status.h"
#include "brick/replica/role/damage_response.h"
#include "brick/replica/role/walk_slice.h"

namespace voldfs::replica {

struct VerificationStatus {
  bool is_running = false;
  int64_t finished_at = 0;                           // seconds since 1970; 0: none has in this term
  std::shared_ptr<const VerifyProgress> progress{};  // null: none has begun
  std::string error{}, sweep_error{};
  std::vector<status::Difference> findings{};  // with voter ids
};

// Decides when a primary compares the copies in sync, and passes what differs to the DamageResponse: all of the tree
// monthly and on demand, the marked inodes whenever the replicas in sync change, and a sweep whenever one of them needs
// it. Any thread.
class Verifier {
 public:
  Verifier(Term& term, Membership& membership, DamageResponse& damage);
  ~Verifier() { stop(); }
  Verifier(const Verifier&) = delete;
  Verifier& operator=(const Verifier&) = delete;

  // `source`: the replica whose copy wins where there is no majority; may be none. False: one is running.
  bool request(const Id& source);
  VerificationStatus state() const;
  // Has the inode's copies compared soon. It is suspected until they have been.
  void suspect(const InodeKey& key);
  bool is_suspected(const InodeKey& key) const;
  // Has all attributes and entries compared, as soon as another replica is in sync.
  void request_sweep();
  // Whether the voter has been swept since its start, and knows of no damage.
  bool has_found_intact(const Id& voter) const;
  // Whether the marked inodes were compared with the replicas that are in sync now, and no repair has followed.
  bool has_no_repair_due() const;
  // Whether nothing is left to sweep or to repair that could be.
  bool is_idle() const;
  void stop();  // one thread

 private:
  // The secondaries that answer. Those in sync are kCurrent, with PeerState::streams, and the others kPending.
  using Lineup = std::vector<std::tuple<Id, Health, uint64_t>>;

  // What the comparisons of one slice have found.
  struct Found {
    Id source{};  // as for rank_copies()
    std::vector<RankedDifference>
        ranked{};           // any further ones have their marks, and are compared again after the next repair
    std::string skipped{};  // a sentence on an inode that was left out
  };

  void run();
  Lineup lineup() const;
  bool is_due() const;
  bool may_verify() const;
  bool is_interrupted() const;
  void take_passes();
  bool has_convened_one_left() const;
  Explained<std::unique_ptr<ComparisonGroup>> convene();

  void verify_slice();
  Result<void> verify_slice(ComparisonGroup& group);
  void end_verification(const std::string& error);
  // These return whether there is more to do at once.
  Explained<bool> tend(bool with_marked);
  Result<bool> tend(ComparisonGroup& group, bool with_marked);
  Result<void> sweep(ComparisonGroup& group, const SweepSchedule::Due& due, uint64_t keys_left);
  Result<void> sweep_daily(ComparisonGroup& group);
  Result<void> sweep_slice(ComparisonGroup& group, Depth depth, WalkCursor from, InodeKey limit, Pass Passes::*pass,
                           double done);
  Result<void> compare_keys(ComparisonGroup& group, const std::set<InodeKey>& keys, const std::set<InodeKey>& marked);
  Result<void> walk(ComparisonGroup& group, WalkSlice::Plan plan, VerifyProgress& progress, Found& found);
  // Has the copies that differ marked, and returns how far it has come.
  Result<InodeKey> compare(ComparisonGroup& group, VerifyScope scope, const std::set<InodeKey>& marked,
                           VerifyProgress& progress, Found& found);
  Result<void> repair(ComparisonGroup& group, const Found& found);

  Term& term_;
  Membership& membership_;
  SweepSchedule& schedule_;
  LinkOpener opener_;
  DamageResponse& damage_;
  // Of the thread.
  Lineup convened_;
  int64_t convened_ms_ = boottime_ms();  // since when
  std::optional<Pacer::Job> sweep_job_, verification_job_;
  unsigned verification_failures_ = 0;
  std::shared_ptr<VerifyProgress> progress_;  // of the verification; null: none is under way
  InodeKey sweep_limit_;  // later inodes are younger than the processes of `convened_`; none: no sweep is under way
  std::atomic<bool> awaits_repair_ = false;           // any thread reads it
  std::string sweep_skipped_, verification_skipped_;  // as in Found

  mutable Mutex<LockLevel::kLeaf> mutex_;
  VerificationStatus state_ GUARDED_BY(mutex_);
  bool is_requested_ GUARDED_BY(mutex_) = false;    // a verification, which has not had its first slice
  std::set<InodeKey> suspects_ GUARDED_BY(mutex_);  // at most kListedInodesMax
  std::vector<Id> intact_ GUARDED_BY(mutex_);
  Lineup tended_ GUARDED_BY(mutex_);  // for which intact_ and is_idle_ hold
  bool is_idle_ GUARDED_BY(mutex_) = false;
  bool is_sweep_requested_ GUARDED_BY(mutex_) = false;
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
