#pragma once

#include <optional>
#include <span>
#include <vector>

#include "brick/replica/role/limits.h"
#include "brick/replica/role/view_plan.h"
#include "brick/replica/verify/copy_ranking.h"

// The damage policy decides what the primary of a replica set does when the copies of an inode may differ. It can serve
// its own copy, compare the copies first, wait, fail, heal a secondary, or hand its role to a secondary. A heal copies
// only from the primary, so the role has to move to an intact copy before the primary's own copy can be repaired.
//
// A wrong decision can destroy the last intact copy. The policy is therefore a pure function without a clock, a lock or
// I/O, which a test can run on all combinations of facts. DamageResponse gathers the DamageFacts, calls decide(),
// carries out the action, and asks again. The rules are in damage_policy.cc, and docs/design/damage.md explains them.
//
// Two terms recur below. A copy is withheld if it is marked as so damaged that it must be neither served nor copied. An
// inode is modified out of band if another program has changed it directly in the brick's directory.
namespace voldfs::replica {

// The event that requires a decision.
enum class Trigger : uint8_t {
  // A request needs an inode whose copy on the primary is withheld or unreadable.
  kUnusable,
  // A request needs an inode that the inode index lists, but that cannot be opened. A crash during a removal also
  // causes that.
  kLost,
  // A request needs an inode that was modified out of band.
  kOutOfBand,
  // A request finds an inode without a key (the id that all replicas share) in an unmodified directory. That is normal
  // while existing files are being imported.
  kKeyless,
  // A heal is about to copy an inode that was modified out of band.
  kHealOutOfBand,
  // A heal cannot read an inode on the primary.
  kHealUnreadable,
  // A rebalance is about to move the primary's copy of a file to another brick, and to remove all copies in this set.
  kMove,
  // For copy_file_range(2), the secondaries have read different source data than the primary.
  kCopy,
  // A background comparison (a sweep or a verification) has compared some inodes.
  kRepair,
};

// Everything that a decision depends on.
struct DamageFacts {
  struct Secondary {
    bool is_in_sync = false;  // It is on the view's in-sync list, so replies wait for it.
    Health health = Health::kFailed;
    bool has_failed_heal = false;  // Its last heal ended with an error.
    int64_t phase_ms = 0;          // How long it has been in its PeerState::Phase, such as being healed.

    // Returns whether the secondary has every acknowledged change, so that its copy can be compared.
    bool is_current() const { return is_in_sync && health == Health::kCurrent; }
  };

  Trigger trigger = Trigger::kRepair;
  std::vector<Secondary> secondaries{};
  // Whether this replica is giving up the primary role, and whether the set can currently reply to clients.
  bool is_term_over = false, is_serving = true;
  bool is_withheld = false;     // The primary's copy of the inode is withheld.
  bool is_erased = false;       // The primary's metadata files in .voldfs were removed or replaced.
  bool has_spare_copy = false;  // More replicas are in sync than the set needs to serve.
  bool may_hand_over = true;    // The role has not moved too often for this reason.
  // How long this replica has been the primary, and how long the caller has been waiting for a decision.
  int64_t term_ms = 0, waited_ms = 0;
  int failures = 0;  // The number of kExamine actions that could not be completed.
  // The inodes whose copies differ, with damage marks for the primary and then for each current secondary. There is no
  // value until those copies have been examined. Only kRepair has more than one inode.
  std::optional<std::span<const RankedDifference>> differences{};
};

// One rule of the policy, evaluated for a given set of facts.
struct DamageRule {
  enum class Action : uint8_t {
    kServe,           // Use the primary's copy. With kRepair, there is nothing to do at present.
    kServeUnchecked,  // Use the primary's copy, although there was no other copy to compare it with.
    kExamine,         // Compare the copies, or find out which can be read, and ask again.
    kWait,            // Ask again after a short pause.
    kRetryLater,      // The caller gets EBUSY.
    kFail,            // The caller gets EIO.
    kHandOver,        // Hand the primary role to `replica`.
    kHeal,            // Heal `replica` from the primary.
  };

  Action action = Action::kFail;
  bool applies = false;  // Whether the facts meet the rule's condition.
  size_t replica = 0;    // The target of kHandOver or kHeal, as an index into RankedDifference::marks.
};

// Returns all rules in order of priority. The list is public so that a test can show that each rule is needed.
std::vector<DamageRule> damage_rules(const DamageFacts& facts, const Timeouts& timeouts);

// Returns the first rule that applies. The last rule always applies.
DamageRule decide(const DamageFacts& facts, const Timeouts& timeouts);

}  // namespace voldfs::replica
