#include "brick/store/tables/quota_accounts.h"

namespace voldfs::store {

void QuotaAccounts::replace_charge(const QuotaCharge& before, const QuotaCharge& after) {
  if (before.label == after.label && before.usage == after.usage) return;
  ++sequence_;
  for_each_of(before.label, [&](QuotaAccount& from) { from.used -= before.usage, from.changed = sequence_; });
  for_each_of(after.label, [&](QuotaAccount& to) { to.used += after.usage, to.changed = sequence_; });
}

void QuotaAccounts::adopt_recounted() {
  ++sequence_;
  for (auto& [number, account] : accounts_) {
    account.used = account.recounted;
    account.changed = sequence_;
  }
}

QuotaNesting::Moved QuotaAccounts::usage_mover() {
  return [this](uint32_t inner, uint32_t from, uint32_t to) {
    const QuotaAccount& moved = accounts_.at(inner);
    ++sequence_;
    for_each_of(from, [&](QuotaAccount& left) {
      left.used -= moved.used, left.recounted -= moved.recounted, left.changed = sequence_;
    });
    for_each_of(to, [&](QuotaAccount& entered) {
      entered.used += moved.used, entered.recounted += moved.recounted, entered.changed = sequence_;
    });
  };
}

void QuotaAccounts::nest(uint32_t inner, uint32_t outer) { nesting_.set(inner, outer, usage_mover()); }

void QuotaAccounts::restore_nesting(const QuotaNesting::Outers& outers) {
  for (const auto& [inner, outer] : outers)
    if (accounts_.contains(inner) && accounts_.contains(outer)) nesting_.set(inner, outer, [](auto...) {});
}

std::vector<QuotaAccounts::Closed> QuotaAccounts::close(const std::set<uint32_t>& numbers) {
  std::vector<Closed> closed;
  for (const auto& [number, heir] : nesting_.remove(numbers, usage_mover()))
    closed.push_back({accounts_.at(number).quota.directory, heir});
  for (const uint32_t number : numbers) accounts_.erase(number);
  return closed;
}

}  // namespace voldfs::store
