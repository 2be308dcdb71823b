#include "brick/store/tables/quota_tree.h"

namespace voldfs::store {

uint32_t QuotaTree::number_of(const Id& directory) const {
  const MutexLock lock(state_.mutex);
  const auto found = state_.numbers.find(directory);
  return found == state_.numbers.end() ? kWholeVolume : found->second;
}

uint32_t QuotaTree::meaning_of(uint32_t label) const {
  const MutexLock lock(state_.mutex);
  return label == kUncounted || state_.accounts.contains(label) ? label : kWholeVolume;
}

std::vector<uint32_t> QuotaTree::quotas_of(uint32_t label) const {
  std::vector<uint32_t> numbers;
  const MutexLock lock(state_.mutex);
  state_.accounts.for_each_of(label, [&](const QuotaAccount& account) { numbers.push_back(account.quota.number); });
  return numbers;
}

bool QuotaTree::is_within(uint32_t inner, uint32_t outer) const {
  const MutexLock lock(state_.mutex);
  return state_.accounts.nesting().is_within(inner, outer);
}

void QuotaTree::nest(uint32_t inner, uint32_t outer) {
  const MutexLock lock(state_.mutex);
  if (!state_.accounts.contains(inner)) return;
  state_.accounts.nest(inner, state_.nests() && state_.accounts.contains(outer) ? outer : kWholeVolume);
}

}  // namespace voldfs::store
