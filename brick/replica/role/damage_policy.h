#pragma once

#include <optional>
#include <span>
#include <vector>

#include "brick/replica/role/limits.h"
#include "brick/replica/role/view_plan.h"
#include "brick/replica/verify/copy_ranking.h"

// Decides whether a primary serves its copy of an inode, and which copies are overwritten. The decision is a pure
// function of the facts, without a clock, a lock or I/O. DamageResponse gathers the facts, carries out the action, and
// asks again. The rules are in damage_policy.cc, and docs/design/damage.md explains them.
namespace voldfs::replica {

enum class Trigger : uint8_t {
  kUnusable,        // A request needs an inode that is withheld or unreadable here.
  kLost,            // A request needs an inode whose index record leads to nothing. That may be left from a crash.
  kOutOfBand,       // A request needs an inode that another program has touched.
  kKeyless,         // A request meets an entry without a key in an untouched directory, as during an import.
  kHealOutOfBand,   // A heal is about to copy a touched inode.
  kHealUnreadable,  // A heal cannot read an inode here.
  kMove,            // A rebalance is about to keep this copy of a file, and to remove all others.
  kCopy,            // The secondaries have read other bytes for a copy within the set.
  kRepair,          // A sweep or a verification has compared some inodes.
};

struct DamageFacts {
  struct Secondary {
    bool is_in_sync = false;
    Health health = Health::kFailed;
    bool has_failed_heal = false;
    int64_t phase_ms = 0;  // since it began to connect, or to be healed

    bool is_current() const { return is_in_sync && health == Health::kCurrent; }
  };

  Trigger trigger = Trigger::kRepair;
  std::vector<Secondary> secondaries{};
  bool is_term_over = false, is_serving = true;
  bool is_withheld = false;     // the primary's copy
  bool is_erased = false;       // Files of the primary's .voldfs were removed or replaced.
  bool has_spare_copy = false;  // More replicas are in sync than the set needs to serve.
  bool may_hand_over = true;    // The role has not moved too often for this reason.
  int64_t term_ms = 0, waited_ms = 0;
  int failures = 0;  // examinations that could not be completed
  // The inodes whose copies differ, with marks for the primary and then for each current secondary. There is no value
  // until those copies have been examined. Only kRepair has more than one inode.
  std::optional<std::span<const RankedDifference>> differences{};
};

struct DamageRule {
  enum class Action : uint8_t {
    kServe,           // The primary's state stands. With kRepair, there is nothing to do now.
    kServeUnchecked,  // The same, but there was no other copy to compare with.
    kExamine,         // Compare the copies, or find out which can be read.
    kWait,
    kRetryLater,  // The caller gets EBUSY.
    kFail,        // The caller gets EIO.
    kHandOver,
    kHeal,
  };

  Action action = Action::kFail;
  bool applies = false;
  size_t replica = 0;  // to take over or to be healed, as an index into the marks
};

// The first rule that applies decides. The list is public so that a test can show that each rule is needed.
std::vector<DamageRule> damage_rules(const DamageFacts& facts, const Timeouts& timeouts);
DamageRule decide(const DamageFacts& facts, const Timeouts& timeouts);

}  // namespace voldfs::replica
