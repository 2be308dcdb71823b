#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "brick/base/config/quota_table.h"
#include "brick/store/tables/quota_nesting.h"
#include "brick/wire/quota.h"

namespace voldfs::store {

// The usage of one inode, with the inode's label. The label is the number of the innermost quota that contains the
// inode, like a project id on XFS. The usage counts for that quota and for every quota that encloses it.
struct QuotaCharge {
  uint32_t label = kWholeVolume;
  wire::QuotaUsage usage{};
};

// The limits of one quota, and this brick's share of its usage. The usage includes that of nested quotas.
struct QuotaAccount {
  Quota quota;
  wire::QuotaUsage used;
  wire::QuotaUsage recounted;  // What the running recount has found so far. It replaces `used` at the end.
  wire::QuotaUsage reserved;   // The sum of the open reservations.
  wire::QuotaUsage spent;      // The sum of all reservations since the other bricks were polled in `spent_round`.
  uint64_t spent_round = 0;
  uint64_t changed = 0;  // The value of QuotaAccounts::sequence() when `used` last changed.
  int scans = 0;         // The number of queued or running scans that move entries into this quota.
  int scans_out = 0;     // The number of queued or running scans that move entries out of this quota.
};

// The accounts of all quotas on this brick, and how the quotas are nested. The class keeps the sums consistent: usage
// that is charged to a quota is also charged to the enclosing quotas, and it follows when the nesting changes.
//
// This class is not thread-safe. The mutex of QuotaState guards it.
class QuotaAccounts {
 public:
  // The accounts by quota number. A caller may add an account here, but must remove it with close().
  std::map<uint32_t, QuotaAccount>& by_number() { return accounts_; }
  const std::map<uint32_t, QuotaAccount>& by_number() const { return accounts_; }
  bool contains(uint32_t number) const { return accounts_.contains(number); }
  const QuotaNesting& nesting() const { return nesting_; }
  // Increases whenever the usage of an account changes, so that a report can leave out the unchanged accounts.
  uint64_t sequence() const { return sequence_; }

  // Calls `visit` for the account of each quota that `label` counts for, from the innermost quota to the root's.
  void for_each_of(uint32_t label, const auto& visit) {
    if (label == kUncounted) return;
    for (uint32_t number = label;; number = nesting_.outer_of(number)) {
      if (const auto found = accounts_.find(number); found != accounts_.end()) visit(found->second);
      if (number == kWholeVolume) return;
    }
  }

  // Replaces the former charge of an inode with the new one.
  void replace_charge(const QuotaCharge& before, const QuotaCharge& after);
  // Replaces the usage of every account with the recounted usage.
  void adopt_recounted();

  // Places the quota `inner` directly within `outer`, and moves its usage there. `inner` must have an account.
  void nest(uint32_t inner, uint32_t outer);
  // Sets the nesting without moving any usage, for saved figures that were added up with this nesting.
  void restore_nesting(const QuotaNesting::Outers& outers);

  // A removed quota that was nested in a remaining one, other than the root's.
  struct Closed {
    Id directory;
    uint32_t heir;  // The innermost remaining quota that contains `directory`.
  };
  // Removes these accounts. Returns the directories whose trees must be relabeled, because the label of a removed quota
  // counts only for the root's quota.
  std::vector<Closed> close(const std::set<uint32_t>& numbers);

 private:
  QuotaNesting::Moved usage_mover();

  std::map<uint32_t, QuotaAccount> accounts_;
  QuotaNesting nesting_;
  uint64_t sequence_ = 0;
};

}  // namespace voldfs::store
