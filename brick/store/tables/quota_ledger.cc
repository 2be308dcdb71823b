#include "brick/store/tables/quota_ledger.h"

#include <spdlog/spdlog.h>

#include "brick/base/text/user_text.h"

namespace voldfs::store {
namespace {

// All bricks together spend at most this fraction of the room before they ask each other again.
constexpr uint64_t kUnaskedRoomDivisor = 16;
constexpr uint32_t kQuotaFailuresLogged = 10;  // of each recount

uint64_t quota_blocks(const Quota& quota) {
  return quota.bytes.hard == 0 ? 0 : wire::QuotaUsage::of_file(quota.bytes.hard).blocks;
}

uint64_t room_below(uint64_t limit, uint64_t used) { return limit == 0 ? UINT64_MAX : limit - std::min(limit, used); }

}  // namespace

// The root's account comes first.
void QuotaLedger::each_account(auto& accounts, uint32_t label, const auto& visit) {
  if (label == kUncounted || accounts.empty()) return;
  visit(accounts.begin()->second);
  if (label == kWholeVolume) return;
  if (const auto own = accounts.find(label); own != accounts.end()) visit(own->second);
}

void QuotaLedger::set_peers(std::shared_ptr<wire::QuotaPeers> peers) {
  const std::lock_guard lock(mutex_);
  peers_.swap(peers);
}

std::shared_ptr<wire::QuotaPeers> QuotaLedger::peers() const {
  const std::lock_guard lock(mutex_);
  return peers_;
}

void QuotaLedger::set_table(const QuotaTable& table, uint64_t map_version) {
  const std::lock_guard lock(mutex_);
  std::map<uint32_t, Account> former = std::exchange(accounts_, {});
  numbers_.clear();
  accounts_[kWholeVolume] = former[kWholeVolume];
  accounts_[kWholeVolume].quota = {kWholeVolume, kRootId};
  for (const Quota& quota : table.limits) {
    const bool is_new = !former.contains(quota.number);
    accounts_.insert(former.extract(quota.number));
    Account& account = accounts_[quota.number];
    if (std::exchange(account.quota, quota) != quota && peers_) {  // no share is left, so the others are asked first
      account.spent = {kQuotaLimitMax, kQuotaLimitMax};
      account.spent_round = peers_->figure(quota.number).round;
    }
    numbers_[quota.directory] = quota.number;
    if (is_new) push_scan({quota.directory, quota.number, true});
  }
  if (!is_on_) accounts_[kWholeVolume].used = {};
  stream_ = Id::random();
  map_version_ = map_version;
  is_on_ = table.enabled;
}

uint64_t QuotaLedger::map_version() const {
  const std::lock_guard lock(mutex_);
  return map_version_;
}

uint32_t QuotaLedger::number_of(const Id& directory) const {
  const std::lock_guard lock(mutex_);
  const auto found = numbers_.find(directory);
  return found == numbers_.end() ? kWholeVolume : found->second;
}

uint32_t QuotaLedger::meaning_of(uint32_t label) const {
  const std::lock_guard lock(mutex_);
  return label == kUncounted || accounts_.contains(label) ? label : kWholeVolume;
}

QuotaLedger::Fit QuotaLedger::judge(Account& account, const wire::QuotaUsage& more) const {
  const Quota& quota = account.quota;
  if (quota.bytes.hard == 0 && quota.objects.hard == 0) return Fit::kSurely;
  const auto others = peers_ ? peers_->figure(quota.number) : wire::QuotaPeers::Figure();
  if (std::exchange(account.spent_round, others.round) != others.round) account.spent = {};
  const wire::QuotaUsage used = wire::kQuotaDirectory + account.used.at_least_zero() + account.reserved + others.usage;
  const uint64_t blocks = room_below(quota_blocks(quota), used.blocks);
  const uint64_t objects = room_below(quota.objects.hard, used.objects());
  if (more.blocks > blocks || more.objects() > objects) return Fit::kNo;
  const uint64_t shares = kUnaskedRoomDivisor * others.bricks;
  const wire::QuotaUsage spent = account.spent + more;
  const bool is_in_share = spent.blocks <= blocks / shares && spent.objects() <= objects / shares;
  return others.round != 0 && is_in_share ? Fit::kSurely : Fit::kIfFiguresHold;
}

Result<void> QuotaLedger::reserve(const QuotaCharge& more, Reservation& into) {
  std::unique_lock lock(mutex_);
  const auto worst_fit = [&] {
    Fit worst = Fit::kSurely;
    each_account(accounts_, more.label, [&](Account& account) { worst = std::max(worst, judge(account, more.usage)); });
    return worst;
  };
  Fit fit = worst_fit();
  if (const auto peers = fit == Fit::kSurely ? nullptr : peers_) {
    lock.unlock();
    peers->refresh();
    lock.lock();
    fit = worst_fit();
  }
  if (fit == Fit::kNo) return fail(EDQUOT);
  each_account(accounts_, more.label, [&](Account& account) {
    account.reserved += more.usage;
    account.spent += more.usage;
  });
  into.ledger_ = this;
  into.charge_ = more;
  return {};
}

void QuotaLedger::release(Reservation& reservation) {
  if (std::exchange(reservation.ledger_, nullptr) == nullptr) return;
  each_account(accounts_, reservation.charge_.label, [&](Account& account) {
    account.reserved = (account.reserved - reservation.charge_.usage).at_least_zero();  // the account may be newer
  });
}

QuotaLedger::Reservation::~Reservation() {
  if (ledger_ == nullptr) return;
  const std::lock_guard lock(ledger_->mutex_);
  ledger_->release(*this);
}

wire::QuotaSpace QuotaLedger::space(uint32_t label) const {
  wire::QuotaSpace space;
  const std::lock_guard lock(mutex_);
  each_account(accounts_, label, [&](const Account& account) {
    wire::QuotaUsage used = wire::kQuotaDirectory + account.used.at_least_zero();
    if (peers_) used += peers_->figure(account.quota.number).usage;
    const uint64_t blocks = quota_blocks(account.quota), objects = account.quota.objects.hard;
    if (blocks != 0) space.blocks = blocks, space.blocks_used = used.blocks;
    if (objects != 0) space.objects = objects, space.objects_used = used.objects();
    space.blocks_available = std::min(space.blocks_available, room_below(blocks, used.blocks));
    space.objects_available = std::min(space.objects_available, room_below(objects, used.objects()));
  });
  return space;
}

void QuotaLedger::record(uint64_t inode, const QuotaCharge& before, const QuotaCharge& after, Reservation& used) {
  const std::lock_guard lock(mutex_);
  release(used);
  if (before.label != after.label || before.usage != after.usage) {
    ++sequence_;
    each_account(accounts_, before.label, [&](Account& from) { from.used -= before.usage, from.changed = sequence_; });
    each_account(accounts_, after.label, [&](Account& to) { to.used += after.usage, to.changed = sequence_; });
  }
  if (!is_recounting_) return;
  auto was_met = recounted_[inode / kInodesPerPage][inode % kInodesPerPage];
  if (was_met) each_account(accounts_, before.label, [&](Account& from) { from.recounted -= before.usage; });
  each_account(accounts_, after.label, [&](Account& to) { to.recounted += after.usage; });
  was_met = true;
}

wire::QuotaReport QuotaLedger::report(const Id& stream, uint64_t since, std::vector<wire::QuotaRow>& rows) const {
  const std::lock_guard lock(mutex_);
  const bool is_whole = stream != stream_;
  if (is_whole || since != sequence_) {
    for (const auto& [number, account] : accounts_) {
      if (is_whole ? account.scans != 0 || account.used != wire::QuotaUsage() : account.changed > since)
        rows.push_back({number, account.scans != 0, account.used.at_least_zero()});
    }
  }
  return {stream_,
          sequence_,
          map_version_,
          scanned_,
          std::max(failures_, former_failures_),
          is_recount_due_ || is_recounting_};
}

std::vector<wire::QuotaRow> QuotaLedger::rows() const {
  std::vector<wire::QuotaRow> rows;
  const std::lock_guard lock(mutex_);
  rows.reserve(accounts_.size());
  for (const auto& [number, account] : accounts_)
    rows.push_back({number, account.scans != 0 || account.is_unfinished, account.used});
  return rows;
}

void QuotaLedger::restore(std::span<const wire::QuotaRow> rows, bool are_exact) {
  const std::lock_guard lock(mutex_);
  for (auto& [number, account] : accounts_) account.is_unfinished = !are_exact;
  for (const wire::QuotaRow& row : rows) {
    const auto found = accounts_.find(row.number);
    if (found == accounts_.end()) continue;
    found->second.used = row.usage;
    found->second.is_unfinished = row.counting != 0;
    if (row.counting == 0) found->second.scans = 0;
  }
  std::erase_if(scans_, [this](const Scan& scan) { return accounts_.at(scan.number).scans == 0; });
  is_recount_due_ = !are_exact;
}

void QuotaLedger::push_scan(const Scan& scan) {
  if (scans_.empty() && !is_scanning_ && !is_recounting_) scanned_ = 0;
  scans_.push_back(scan);
  if (const auto found = accounts_.find(scan.number); found != accounts_.end()) ++found->second.scans;
}

void QuotaLedger::queue_scan(const Scan& scan) {
  const std::lock_guard lock(mutex_);
  push_scan(scan);
}

std::optional<QuotaLedger::Scan> QuotaLedger::take_scan() {
  const std::lock_guard lock(mutex_);
  if (scans_.empty()) return std::nullopt;
  const Scan scan = scans_.back();
  scans_.pop_back();
  is_scanning_ = true;
  return scan;
}

bool QuotaLedger::is_last_scan(const Scan& scan) const {
  const std::lock_guard lock(mutex_);
  const auto found = accounts_.find(scan.number);
  return found != accounts_.end() && found->second.scans == 1;
}

bool QuotaLedger::is_labelling(uint32_t number) const {
  const std::lock_guard lock(mutex_);
  const auto found = accounts_.find(number);
  return found != accounts_.end() && (found->second.scans != 0 || found->second.is_unfinished);
}

void QuotaLedger::end_scan(const Scan& scan) {
  const std::lock_guard lock(mutex_);
  is_scanning_ = false;
  const auto found = accounts_.find(scan.number);
  if (found != accounts_.end() && found->second.scans != 0) --found->second.scans;
}

void QuotaLedger::request_recount() {
  const std::lock_guard lock(mutex_);
  is_recount_due_ = true;
}

void QuotaLedger::note_failure(Error error, std::string_view name) {
  std::unique_lock lock(mutex_);
  is_recount_due_ = true;
  if (++failures_ > kQuotaFailuresLogged) return;
  lock.unlock();
  spdlog::warn("quota_not_counted name={} error={}", quote_for_message(name), error.code);
}

bool QuotaLedger::is_recount_due() const {
  const std::lock_guard lock(mutex_);
  return is_recount_due_;
}

void QuotaLedger::begin_recount() {
  const std::lock_guard lock(mutex_);
  for (auto& [number, account] : accounts_) account.recounted = {};
  recounted_.clear();
  is_recount_due_ = false;
  is_recounting_ = true;
  former_failures_ = std::exchange(failures_, 0);
  scanned_ = 0;
}

uint32_t QuotaLedger::end_recount() {
  decltype(recounted_) inodes;  // freed without the lock
  const std::lock_guard lock(mutex_);
  ++sequence_;
  for (auto& [number, account] : accounts_) {
    account.used = account.recounted;
    account.changed = sequence_;
    account.is_unfinished = false;
  }
  inodes.swap(recounted_);
  is_recounting_ = false;
  former_failures_ = 0;
  return failures_;
}

bool QuotaLedger::is_exact() const {
  const std::lock_guard lock(mutex_);
  return scans_.empty() && !is_scanning_ && !is_recount_due_ && !is_recounting_;
}

}  // namespace voldfs::store
