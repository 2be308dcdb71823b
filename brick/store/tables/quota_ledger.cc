#include "brick/store/tables/quota_ledger.h"

#include <algorithm>
#include <set>
#include <utility>

namespace voldfs::store {

void QuotaLedger::set_table(const QuotaTable& table, uint64_t map_version, bool sees_holes) {
  const MutexLock lock(state_.mutex);
  auto& accounts = state_.accounts.by_number();
  std::set<uint32_t> removed;
  for (const auto& [directory, number] : std::exchange(state_.numbers, {})) removed.insert(number);
  removed.erase(kWholeVolume);
  accounts[kWholeVolume].quota = {kWholeVolume, kRootId};
  for (const Quota& quota : table.limits) {
    const bool is_new = !accounts.contains(quota.number);
    QuotaAccount& account = accounts[quota.number];
    if (std::exchange(account.quota, quota) != quota && state_.peers) {
      // Mark this brick's share as spent, so that the next reservation polls the other bricks first.
      account.spent = {kQuotaLimitMax, kQuotaLimitMax};
      account.spent_round = state_.peers->figure(quota.number).round;
    }
    state_.numbers[quota.directory] = quota.number;
    removed.erase(quota.number);
    if (is_new) QuotaScans::push(state_, {.directory = quota.directory, .number = quota.number, .is_first = true});
  }
  for (const auto& [directory, heir] : state_.accounts.close(removed))
    QuotaScans::push(state_, {.directory = directory, .number = heir, .is_first = true});
  if (!is_on_) accounts[kWholeVolume].used = {};
  stream_ = Id::random();
  map_version_ = map_version;
  state_.hole_rule = !table.nests ? HoleRule::kCount : sees_holes ? HoleRule::kMeasure : HoleRule::kForget;
  is_on_ = table.enabled;
}

uint64_t QuotaLedger::map_version() const {
  const MutexLock lock(state_.mutex);
  return map_version_;
}

void QuotaLedger::set_peers(std::shared_ptr<wire::QuotaPeers> peers) {
  const MutexLock lock(state_.mutex);
  state_.peers.swap(peers);
}

std::shared_ptr<wire::QuotaPeers> QuotaLedger::peers() const {
  const MutexLock lock(state_.mutex);
  return state_.peers;
}

void QuotaLedger::record(uint64_t inode, const QuotaCharge& before, const QuotaCharge& after, QuotaReservation& used) {
  const MutexLock lock(state_.mutex);
  used.release(state_);
  state_.accounts.replace_charge(before, after);
  QuotaRecount::count(state_, inode, before, after);
}

bool QuotaLedger::is_exact() const {
  const MutexLock lock(state_.mutex);
  return state_.scans.is_idle() && !state_.recount.is_due && !state_.recount.is_running;
}

wire::QuotaReport QuotaLedger::report(const Id& stream, uint64_t since, std::vector<wire::QuotaRow>& rows) const {
  const MutexLock lock(state_.mutex);
  const bool is_whole = stream != stream_;
  if (is_whole || since != state_.accounts.sequence()) {
    const std::set<uint32_t> scanned = QuotaScans::affected_quotas(state_);
    for (const auto& [number, account] : state_.accounts.by_number()) {
      if (is_whole ? scanned.contains(number) || account.used != wire::QuotaUsage() : account.changed > since)
        rows.push_back({number, scanned.contains(number), account.used.at_least_zero()});
    }
  }
  return {stream_,
          state_.accounts.sequence(),
          map_version_,
          state_.scanned,
          std::max(state_.recount.failures, state_.recount.former_failures),
          state_.recount.is_due || state_.recount.is_running};
}

std::vector<wire::QuotaRow> QuotaLedger::rows(QuotaNesting::Outers* outers) const {
  std::vector<wire::QuotaRow> rows;
  const MutexLock lock(state_.mutex);
  if (outers != nullptr) *outers = state_.accounts.nesting().outers();
  rows.reserve(state_.accounts.by_number().size());
  for (const auto& [number, account] : state_.accounts.by_number())
    rows.push_back({number, account.scans != 0, account.used});
  return rows;
}

void QuotaLedger::restore(std::span<const wire::QuotaRow> rows, const QuotaNesting::Outers& outers, bool are_exact) {
  const MutexLock lock(state_.mutex);
  auto& accounts = state_.accounts.by_number();
  std::set<uint32_t> removed;
  for (const wire::QuotaRow& row : rows) {
    if (!accounts.contains(row.number)) removed.insert(row.number);
    QuotaAccount& account = accounts[row.number];
    account.used = row.usage;
    if (row.counting == 0) account.scans = 0;
  }
  state_.accounts.restore_nesting(outers);
  std::erase_if(state_.scans.queue,
                [&](const QuotaScan& scan) { return scan.is_first && accounts.at(scan.number).scans == 0; });
  // The volume map does not list the directory of a removed quota, so only a recount can find and relabel its tree.
  const bool needs_labels = !state_.accounts.close(removed).empty();
  state_.recount.is_due = !are_exact || needs_labels;
}

}  // namespace voldfs::store
