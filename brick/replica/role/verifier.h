#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/role/repairer.h"
#include "brick/replica/verify/verify.h"
#include "brick/replica/role/membership.h"

namespace voldfs::replica {

struct VerificationState {
  struct Finding {
    std::string path, what;
    Id odd;  // the voter whose copy is wrong; none: nobody can tell
    bool is_repaired = false;
  };

  bool is_running = false;
  int64_t finished_at = 0;                           // seconds since 1970; 0: none has in this term
  std::shared_ptr<const VerifyProgress> progress{};  // null: none has begun
  std::string error{}, sweep_error{};
  std::vector<Finding> findings{};
};

// Decides when a primary compares the copies in sync, and has what differs repaired: all of the tree monthly and on
// demand, the marked inodes whenever the replicas in sync change, and a sweep whenever one of them needs it. Any
// thread.
class Verifier {
 public:
  Verifier(Term& term, Membership& membership, Repairer::Hooks hooks);
  ~Verifier() { stop(); }
  Verifier(const Verifier&) = delete;
  Verifier& operator=(const Verifier&) = delete;

  // Notes in `.voldfs/replica` that the next one is due in a month.
  static Result<void> note_verified(int folder);
  static int64_t verified_at(int folder);  // seconds since 1970; 0: not known

  // `source`: the replica whose copy wins where there is no majority; may be none. False: one is running.
  bool request(const Id& source);
  VerificationState state() const;
  // Has the inode's copies compared soon. It is suspected until they have been.
  void suspect(const InodeKey& key);
  bool is_suspected(const InodeKey& key) const;
  // Has all attributes and entries compared, as soon as another replica is in sync.
  void request_sweep();
  // Whether the voter has been swept since its start, and knows of no damage.
  bool has_found_sound(const Id& voter) const;
  // Whether the marked inodes were compared with the replicas that are in sync now, and no repair has followed.
  bool has_no_repair_due() const;
  // Whether nothing is left to sweep or to repair that could be.
  bool is_idle() const;
  void stop();  // one thread

 private:
  // The secondaries that answer. Those in sync are kCurrent, with PeerState::streams, and the others kPending.
  using Lineup = std::vector<std::tuple<Id, Health, uint64_t>>;

  void run();
  Lineup lineup() const;
  bool is_due() const;
  bool has_convened_one_left() const;
  Explained<std::unique_ptr<Panel>> convene();

  void verify_all();
  Explained<std::vector<VerificationState::Finding>> find_all(const Id& source, VerifyProgress& progress);
  // These return whether there is more to do at once.
  Explained<bool> tend(bool with_marked);
  Result<bool> tend(Panel& panel, bool with_marked);
  Result<std::vector<Judged>> sweep(Panel& panel, const SweepSchedule::Due& due);
  Result<std::vector<Judged>> compare(Panel& panel, VerifyScope scope, const std::set<InodeKey>& marked,
                                      VerifyProgress& progress, const Id& source = {});

  Term& term_;
  Membership& membership_;
  LinkOpener opener_;
  Repairer repairer_;
  // Of the thread.
  Lineup convened_;
  InodeKey sweep_limit_;  // later inodes are younger than the processes of `convened_`; none: no sweep is under way
  std::atomic<bool> awaits_repair_ = false;  // any thread reads it
  std::string skipped_;                      // a sentence on an inode that the running comparison has left out

  mutable Mutex<LockLevel::kLeaf> mutex_;
  VerificationState state_ GUARDED_BY(mutex_);
  Id source_ GUARDED_BY(mutex_);
  std::set<InodeKey> suspects_ GUARDED_BY(mutex_);  // at most kListedInodesMax
  std::vector<Id> sound_ GUARDED_BY(mutex_);
  Lineup tended_ GUARDED_BY(mutex_);  // for which sound_ and is_idle_ hold
  bool is_idle_ GUARDED_BY(mutex_) = false;
  bool is_sweep_requested_ GUARDED_BY(mutex_) = false;
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
