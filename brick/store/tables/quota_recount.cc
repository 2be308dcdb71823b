#include "brick/store/tables/quota_recount.h"

#include <spdlog/spdlog.h>

#include <utility>

#include "brick/base/text/user_text.h"

namespace voldfs::store {
namespace {

constexpr uint32_t kQuotaFailuresLogged = 10;  // The count starts again with each recount.

}  // namespace

void QuotaRecount::request() {
  const MutexLock lock(state_.mutex);
  state_.recount.is_due = true;
}

void QuotaRecount::note_failure(Error error, std::string_view name) {
  MutexLock lock(state_.mutex);
  state_.recount.is_due = true;
  if (++state_.recount.failures > kQuotaFailuresLogged) return;
  lock.unlock();
  spdlog::warn("quota_not_counted name={} error={}", quote_for_message(name), error.code);
}

bool QuotaRecount::is_due() const {
  const MutexLock lock(state_.mutex);
  return state_.recount.is_due;
}

void QuotaRecount::begin() {
  const MutexLock lock(state_.mutex);
  for (auto& [number, account] : state_.accounts.by_number()) account.recounted = {};
  state_.recount.counted = {};
  state_.recount.is_due = false;
  state_.recount.is_running = true;
  state_.recount.former_failures = std::exchange(state_.recount.failures, 0);
  state_.scanned = 0;
}

uint32_t QuotaRecount::end() {
  InodeSet inodes;  // The set may be large, so it is freed after the lock is released.
  const MutexLock lock(state_.mutex);
  state_.accounts.adopt_recounted();
  std::swap(inodes, state_.recount.counted);
  state_.recount.is_running = false;
  state_.recount.former_failures = 0;
  return state_.recount.failures;
}

void QuotaRecount::count(QuotaState& state, uint64_t inode, const QuotaCharge& before, const QuotaCharge& after) {
  if (!state.recount.is_running) return;
  const bool was_counted = !state.recount.counted.insert(inode);
  if (was_counted)
    state.accounts.for_each_of(before.label, [&](QuotaAccount& from) { from.recounted -= before.usage; });
  state.accounts.for_each_of(after.label, [&](QuotaAccount& to) { to.recounted += after.usage; });
}

}  // namespace voldfs::store
