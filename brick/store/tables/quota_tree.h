#pragma once

#include <vector>

#include "brick/store/tables/quota_state.h"

namespace voldfs::store {

// Tells which quotas a directory or a label belongs to. The volume map lists the quotas, but not how they are nested,
// because a rename can change that at any time. So the code that labels directories reports the nesting with nest().
//
// This is a part of QuotaLedger, which explains labels. Any thread may use it.
class QuotaTree {
 public:
  explicit QuotaTree(QuotaState& state) : state_(state) {}

  // Returns the quota that is set on this directory itself, or kWholeVolume if there is none.
  uint32_t number_of(const Id& directory) const;
  // Returns the quota that a stored label stands for. The label of a removed quota stands for kWholeVolume.
  uint32_t meaning_of(uint32_t label) const;
  // Returns the quotas that the label counts for, starting with the innermost.
  std::vector<uint32_t> quotas_of(uint32_t label) const;
  // Returns true if `inner` is nested in `outer` at any depth, or if both are the same quota.
  bool is_within(uint32_t inner, uint32_t outer) const;

  // Records that the parent of the directory of quota `inner` belongs to quota `outer`. The usage of `inner` moves from
  // the quotas that enclosed it before to those that enclose it afterwards.
  void nest(uint32_t inner, uint32_t outer);

 private:
  QuotaState& state_;
};

}  // namespace voldfs::store
