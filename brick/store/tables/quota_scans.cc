#include "brick/store/tables/quota_scans.h"

#include <algorithm>
#include <utility>

namespace voldfs::store {
namespace {

// Adds `change` to the counts of pending scans in the two quotas that the scan concerns.
void count_quota_scan(QuotaAccounts& accounts, const QuotaScan& scan, int change) {
  for (const auto& [number, count] :
       {std::pair(scan.number, &QuotaAccount::scans), {scan.former, &QuotaAccount::scans_out}}) {
    // The account may have been removed and created again since the scan was queued, so the count stops at zero.
    if (const auto found = accounts.by_number().find(number); found != accounts.by_number().end())
      found->second.*count = std::max(0, found->second.*count + change);
  }
}

}  // namespace

void QuotaScans::push(QuotaState& state, const QuotaScan& scan) {
  if (state.scans.is_idle() && !state.recount.is_running) state.scanned = 0;
  count_quota_scan(state.accounts, state.scans.queue.emplace_back(scan), 1);
}

void QuotaScans::queue(const QuotaScan& scan) {
  const MutexLock lock(state_.mutex);
  if (state_.scans.waiting.insert(scan.directory).second) return push(state_, scan);
  QuotaScan& earlier =
      *std::find_if(state_.scans.queue.rbegin(), state_.scans.queue.rend(),
                    [&](const QuotaScan& each) { return each.directory == scan.directory && !each.is_first; });
  count_quota_scan(state_.accounts, earlier, -1);
  earlier.number = scan.number;
  count_quota_scan(state_.accounts, earlier, 1);
}

std::optional<QuotaScan> QuotaScans::take() {
  const MutexLock lock(state_.mutex);
  if (state_.scans.queue.empty()) return std::nullopt;
  const QuotaScan scan = state_.scans.queue.back();
  state_.scans.queue.pop_back();
  if (!scan.is_first) state_.scans.waiting.erase(scan.directory);
  state_.scans.is_running = true;
  return scan;
}

bool QuotaScans::is_last(const QuotaScan& scan) const {
  const MutexLock lock(state_.mutex);
  const auto found = state_.accounts.by_number().find(scan.number);
  return found != state_.accounts.by_number().end() && found->second.scans == 1;
}

void QuotaScans::end(const QuotaScan& scan) {
  const MutexLock lock(state_.mutex);
  state_.scans.is_running = false;
  count_quota_scan(state_.accounts, scan, -1);
}

bool QuotaScans::is_labeling(uint32_t number) const {
  const MutexLock lock(state_.mutex);
  const auto found = state_.accounts.by_number().find(number);
  return found != state_.accounts.by_number().end() && found->second.scans != 0;
}

// Relabeling never changes the usage of the root's quota, so that quota is included only for its own scans.
std::set<uint32_t> QuotaScans::affected_quotas(const QuotaState& state) {
  std::set<uint32_t> numbers;
  if (state.scans.is_idle()) return numbers;
  for (const auto& [number, account] : state.accounts.by_number()) {
    if (account.scans != 0) numbers.insert(number);
    if (account.scans == 0 && account.scans_out == 0) continue;
    for (uint32_t each = number; each != kWholeVolume; each = state.accounts.nesting().outer_of(each))
      numbers.insert(each);
  }
  return numbers;
}

}  // namespace voldfs::store
