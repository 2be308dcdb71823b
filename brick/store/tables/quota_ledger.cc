#include "brick/store/tables/quota_ledger.h"

#include <spdlog/spdlog.h>

#include "brick/base/text/user_text.h"
#include "brick/store/tables/quota_exemption.h"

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

// The innermost comes first, and the root's last.
void QuotaLedger::each_account(auto& ledger, uint32_t label, const auto& visit) {
  if (label == kUncounted) return;
  for (uint32_t number = label;; number = ledger.nesting_.outer_of(number)) {
    if (const auto found = ledger.accounts_.find(number); found != ledger.accounts_.end()) visit(found->second);
    if (number == kWholeVolume) return;
  }
}

QuotaNesting::Moved QuotaLedger::usage_mover() {
  return [this](uint32_t inner, uint32_t from, uint32_t to) {
    const Account& moved = accounts_.at(inner);
    ++sequence_;
    each_account(*this, from, [&](Account& left) {
      left.used -= moved.used, left.recounted -= moved.recounted, left.changed = sequence_;
    });
    each_account(*this, to, [&](Account& entered) {
      entered.used += moved.used, entered.recounted += moved.recounted, entered.changed = sequence_;
    });
  };
}

std::vector<QuotaLedger::Scan> QuotaLedger::close_accounts(const std::set<uint32_t>& numbers) {
  std::vector<Scan> scans;
  for (const auto& [number, heir] : nesting_.remove(numbers, usage_mover()))
    scans.push_back({.directory = accounts_.at(number).quota.directory, .number = heir, .is_first = true});
  for (const uint32_t number : numbers) accounts_.erase(number);
  return scans;
}

void QuotaLedger::set_peers(std::shared_ptr<wire::QuotaPeers> peers) {
  const std::lock_guard lock(mutex_);
  peers_.swap(peers);
}

std::shared_ptr<wire::QuotaPeers> QuotaLedger::peers() const {
  const std::lock_guard lock(mutex_);
  return peers_;
}

void QuotaLedger::set_table(const QuotaTable& table, uint64_t map_version, bool sees_holes) {
  const std::lock_guard lock(mutex_);
  std::set<uint32_t> removed;
  for (const auto& [directory, number] : std::exchange(numbers_, {})) removed.insert(number);
  removed.erase(kWholeVolume);
  accounts_[kWholeVolume].quota = {kWholeVolume, kRootId};
  for (const Quota& quota : table.limits) {
    const bool is_new = !accounts_.contains(quota.number);
    Account& account = accounts_[quota.number];
    if (std::exchange(account.quota, quota) != quota && peers_) {  // no share is left, so the others are asked first
      account.spent = {kQuotaLimitMax, kQuotaLimitMax};
      account.spent_round = peers_->figure(quota.number).round;
    }
    numbers_[quota.directory] = quota.number;
    removed.erase(quota.number);
    if (is_new) push_scan({.directory = quota.directory, .number = quota.number, .is_first = true});
  }
  for (const Scan& scan : close_accounts(removed)) push_scan(scan);
  if (!is_on_) accounts_[kWholeVolume].used = {};
  stream_ = Id::random();
  map_version_ = map_version;
  hole_rule_ = !table.nests ? HoleRule::kCount : sees_holes ? HoleRule::kMeasure : HoleRule::kForget;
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

void QuotaLedger::nest(uint32_t inner, uint32_t outer) {
  const std::lock_guard lock(mutex_);
  if (!accounts_.contains(inner)) return;
  nesting_.set(inner, nests() && accounts_.contains(outer) ? outer : kWholeVolume, usage_mover());
}

bool QuotaLedger::is_within(uint32_t inner, uint32_t outer) const {
  const std::lock_guard lock(mutex_);
  return nesting_.is_within(inner, outer);
}

std::vector<uint32_t> QuotaLedger::quotas_of(uint32_t label) const {
  std::vector<uint32_t> numbers;
  const std::lock_guard lock(mutex_);
  each_account(*this, label, [&](const Account& account) { numbers.push_back(account.quota.number); });
  return numbers;
}

QuotaLedger::Fit QuotaLedger::judge(Account& account, const wire::QuotaUsage& more) const {
  const Quota& quota = account.quota;
  if (quota.bytes.hard == 0 && quota.objects.hard == 0) return Fit::kSurely;
  const auto others = peers_ ? peers_->figure(quota.number) : wire::QuotaPeers::Figure();
  if (std::exchange(account.spent_round, others.round) != others.round) account.spent = {};
  const wire::QuotaUsage used = wire::kQuotaDirectory + account.used.at_least_zero() + account.reserved + others.usage;
  const uint64_t blocks = room_below(quota_blocks(quota), used.blocks);
  const uint64_t objects = room_below(quota.objects.hard, used.objects());
  const bool is_exceeded = quota.bytes.hard != 0 && used.blocks > quota_blocks(quota);
  if (more.blocks > blocks || more.objects() > objects || is_exceeded) return Fit::kNo;
  const uint64_t shares = kUnaskedRoomDivisor * others.bricks;
  const wire::QuotaUsage spent = account.spent + more;
  const bool is_in_share = spent.blocks <= blocks / shares && spent.objects() <= objects / shares;
  return others.round != 0 && is_in_share ? Fit::kSurely : Fit::kIfFiguresHold;
}

Result<void> QuotaLedger::reserve(const QuotaCharge& more, Reservation& into, std::span<const uint32_t> except) {
  std::unique_lock lock(mutex_);
  const auto each_entered = [&](const auto& visit) {
    each_account(*this, more.label, [&](Account& account) {
      if (std::ranges::count(except, account.quota.number) == 0) visit(account);
    });
  };
  const auto worst_fit = [&] {
    Fit worst = Fit::kSurely;
    each_entered([&](Account& account) { worst = std::max(worst, judge(account, more.usage)); });
    return worst;
  };
  Fit fit = worst_fit();
  if (const auto peers = fit == Fit::kSurely ? nullptr : peers_) {
    lock.unlock();
    peers->refresh();
    lock.lock();
    fit = worst_fit();
  }
  if (fit == Fit::kNo && !QuotaExemption::applies()) return fail(EDQUOT);
  each_entered([&](Account& account) {
    account.reserved += more.usage;
    account.spent += more.usage;
    into.quotas_.push_back(account.quota.number);
  });
  into.ledger_ = this;
  into.usage_ = more.usage;
  return {};
}

void QuotaLedger::release(Reservation& reservation) {
  reservation.ledger_ = nullptr;
  for (const uint32_t number : std::exchange(reservation.quotas_, {})) {
    if (const auto found = accounts_.find(number); found != accounts_.end())  // it may be a newer account
      found->second.reserved = (found->second.reserved - reservation.usage_).at_least_zero();
  }
}

QuotaLedger::Reservation::~Reservation() {
  if (ledger_ == nullptr) return;
  const std::lock_guard lock(ledger_->mutex_);
  ledger_->release(*this);
}

wire::QuotaSpace QuotaLedger::space(uint32_t label) const {
  wire::QuotaSpace space;
  const std::lock_guard lock(mutex_);
  each_account(*this, label, [&](const Account& account) {
    wire::QuotaUsage used = wire::kQuotaDirectory + account.used.at_least_zero();
    if (peers_) used += peers_->figure(account.quota.number).usage;
    const uint64_t blocks = quota_blocks(account.quota), objects = account.quota.objects.hard;
    if (blocks != 0 && space.blocks == 0) space.blocks = blocks, space.blocks_used = used.blocks;
    if (objects != 0 && space.objects == 0) space.objects = objects, space.objects_used = used.objects();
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
    each_account(*this, before.label, [&](Account& from) { from.used -= before.usage, from.changed = sequence_; });
    each_account(*this, after.label, [&](Account& to) { to.used += after.usage, to.changed = sequence_; });
  }
  if (!is_recounting_) return;
  const bool was_met = !recounted_.insert(inode);
  if (was_met) each_account(*this, before.label, [&](Account& from) { from.recounted -= before.usage; });
  each_account(*this, after.label, [&](Account& to) { to.recounted += after.usage; });
}

// No scan changes the root's figure, so only its own count.
std::set<uint32_t> QuotaLedger::quotas_being_scanned() const {
  std::set<uint32_t> numbers;
  if (scans_.empty() && !is_scanning_) return numbers;
  for (const auto& [number, account] : accounts_) {
    if (account.scans != 0) numbers.insert(number);
    if (account.scans == 0 && account.scans_out == 0) continue;
    for (uint32_t each = number; each != kWholeVolume; each = nesting_.outer_of(each)) numbers.insert(each);
  }
  return numbers;
}

wire::QuotaReport QuotaLedger::report(const Id& stream, uint64_t since, std::vector<wire::QuotaRow>& rows) const {
  const std::lock_guard lock(mutex_);
  const bool is_whole = stream != stream_;
  if (is_whole || since != sequence_) {
    const std::set<uint32_t> scanned = quotas_being_scanned();
    for (const auto& [number, account] : accounts_) {
      if (is_whole ? scanned.contains(number) || account.used != wire::QuotaUsage() : account.changed > since)
        rows.push_back({number, scanned.contains(number), account.used.at_least_zero()});
    }
  }
  return {stream_,
          sequence_,
          map_version_,
          scanned_,
          std::max(failures_, former_failures_),
          is_recount_due_ || is_recounting_};
}

std::vector<wire::QuotaRow> QuotaLedger::rows(QuotaNesting::Outers* outers) const {
  std::vector<wire::QuotaRow> rows;
  const std::lock_guard lock(mutex_);
  if (outers != nullptr) *outers = nesting_.outers();
  rows.reserve(accounts_.size());
  for (const auto& [number, account] : accounts_) rows.push_back({number, account.scans != 0, account.used});
  return rows;
}

void QuotaLedger::restore(std::span<const wire::QuotaRow> rows, const QuotaNesting::Outers& outers, bool are_exact) {
  const std::lock_guard lock(mutex_);
  std::set<uint32_t> removed;
  for (const wire::QuotaRow& row : rows) {
    if (!accounts_.contains(row.number)) removed.insert(row.number);
    Account& account = accounts_[row.number];
    account.used = row.usage;
    if (row.counting == 0) account.scans = 0;
  }
  for (const auto& [inner, outer] : outers)
    if (accounts_.contains(inner) && accounts_.contains(outer)) nesting_.set(inner, outer, [](auto...) {});
  std::erase_if(scans_, [this](const Scan& scan) { return scan.is_first && accounts_.at(scan.number).scans == 0; });
  const bool needs_labels = !close_accounts(removed).empty();  // in directories that the map names no more
  is_recount_due_ = !are_exact || needs_labels;
}

void QuotaLedger::count_scan(const Scan& scan, int change) {
  for (const auto& [number, count] : {std::pair(scan.number, &Account::scans), {scan.former, &Account::scans_out}}) {
    if (const auto found = accounts_.find(number); found != accounts_.end())  // it may be a newer account
      found->second.*count = std::max(0, found->second.*count + change);
  }
}

void QuotaLedger::push_scan(const Scan& scan) {
  if (scans_.empty() && !is_scanning_ && !is_recounting_) scanned_ = 0;
  count_scan(scans_.emplace_back(scan), 1);
}

void QuotaLedger::queue_scan(const Scan& scan) {
  const std::lock_guard lock(mutex_);
  if (waiting_.insert(scan.directory).second) return push_scan(scan);
  Scan& earlier = *std::find_if(scans_.rbegin(), scans_.rend(),
                                [&](const Scan& each) { return each.directory == scan.directory && !each.is_first; });
  count_scan(earlier, -1);
  earlier.number = scan.number;
  count_scan(earlier, 1);
}

std::optional<QuotaLedger::Scan> QuotaLedger::take_scan() {
  const std::lock_guard lock(mutex_);
  if (scans_.empty()) return std::nullopt;
  const Scan scan = scans_.back();
  scans_.pop_back();
  if (!scan.is_first) waiting_.erase(scan.directory);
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
  return found != accounts_.end() && found->second.scans != 0;
}

void QuotaLedger::end_scan(const Scan& scan) {
  const std::lock_guard lock(mutex_);
  is_scanning_ = false;
  count_scan(scan, -1);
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
  recounted_ = {};
  is_recount_due_ = false;
  is_recounting_ = true;
  former_failures_ = std::exchange(failures_, 0);
  scanned_ = 0;
}

uint32_t QuotaLedger::end_recount() {
  InodeSet inodes;  // freed without the lock
  const std::lock_guard lock(mutex_);
  ++sequence_;
  for (auto& [number, account] : accounts_) {
    account.used = account.recounted;
    account.changed = sequence_;
  }
  std::swap(inodes, recounted_);
  is_recounting_ = false;
  former_failures_ = 0;
  return failures_;
}

bool QuotaLedger::is_exact() const {
  const std::lock_guard lock(mutex_);
  return scans_.empty() && !is_scanning_ && !is_recount_due_ && !is_recounting_;
}

}  // namespace voldfs::store
