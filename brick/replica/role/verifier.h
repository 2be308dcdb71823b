#pragma once

#include "brick/base/background_thread.h"
#include "brick/replica/role/batch_comparer.h"
#include "brick/replica/role/full_verification.h"
#include "brick/replica/role/sweeper.h"
#include "brick/replica/role/verifier_state.h"

namespace voldfs::replica {

// Runs the background comparisons on the primary of a replica set. They compare the replicas' copies of each inode, and
// find copies that have been damaged without any error being reported. The Primary owns one Verifier for its term (its
// time as the primary). The Verifier's thread decides what to compare next:
//
// - Inodes that were passed to suspect() are compared soon. Inodes that are marked as damaged on some replica are
//   compared whenever the in-sync list changes (see Sweeper).
// - A sweep compares all metadata after a replica has started, on request, and once a day (see Sweeper).
// - A verification compares all data every month and on request (see FullVerification). A requested verification gets
//   its first time slice at once. After that it runs whenever there is nothing else to do.
//
// The BatchComparer performs the comparisons, and passes the differences to the DamageResponse, which repairs them.
//
// All methods but stop() may be called on any thread, and none of them waits for a comparison.
class Verifier {
 public:
  // Starts the thread. All arguments must outlive this object.
  Verifier(Term& term, Membership& membership, DamageResponse& damage);
  ~Verifier() { stop(); }
  Verifier(const Verifier&) = delete;
  Verifier& operator=(const Verifier&) = delete;

  // Starts a verification. `source` is the replica whose copy wins where there is no majority, or a null Id. Returns
  // false if a verification is running already.
  bool request(const Id& source) { return verification_.request(source); }
  VerificationStatus status() const { return state_.status(); }
  // Requests a comparison of the inode's copies. The inode is suspected until the comparison has been attempted.
  void suspect(const InodeKey& key) { state_.suspect(key); }
  bool is_suspected(const InodeKey& key) const { return state_.is_suspected(key); }
  // Requests a comparison of all attributes and entries. It starts as soon as another replica is in sync.
  void request_sweep();
  // Returns whether the voter has been swept since its process started, and knows of no damage.
  bool has_found_intact(const Id& voter) const;
  // Returns whether the marked inodes have been compared with the present in-sync replicas, and that comparison
  // has not started a repair.
  bool has_no_repair_due() const;
  // Returns whether all the comparisons and repairs that are possible at present have been done.
  bool is_idle() const;
  // Cancels the comparison that is under way, and waits for the thread. Only one thread may call it.
  void stop();

 private:
  void run();

  Term& term_;
  Membership& membership_;
  VerifierState state_;
  BatchComparer comparer_;
  Sweeper sweeper_;
  FullVerification verification_;
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
