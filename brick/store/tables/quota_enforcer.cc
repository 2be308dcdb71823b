#include "brick/store/tables/quota_enforcer.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "brick/store/tables/quota_exemption.h"

namespace voldfs::store {
namespace {

// All bricks together spend at most this fraction of the remaining quota before they poll each other again.
constexpr uint64_t kUnpolledShareDivisor = 16;

uint64_t quota_blocks(const Quota& quota) {
  return quota.bytes.hard == 0 ? 0 : wire::QuotaUsage::of_file(quota.bytes.hard).blocks;
}

uint64_t left_below_limit(uint64_t limit, uint64_t used) {
  return limit == 0 ? UINT64_MAX : limit - std::min(limit, used);
}

enum class QuotaFit : uint8_t {
  kSurely,         // The usage fits into this brick's share, or the quota has no limit.
  kIfFiguresHold,  // The usage fits unless the other bricks have grown since the last poll.
  kNo,
};

// Checks whether `more` fits into one quota. `peers` may be null.
QuotaFit judge_quota_fit(QuotaAccount& account, const wire::QuotaUsage& more, const wire::QuotaPeers* peers) {
  const Quota& quota = account.quota;
  if (quota.bytes.hard == 0 && quota.objects.hard == 0) return QuotaFit::kSurely;
  const auto others = peers != nullptr ? peers->figure(quota.number) : wire::QuotaPeers::Figure();
  if (std::exchange(account.spent_round, others.round) != others.round) account.spent = {};
  const wire::QuotaUsage used = wire::kQuotaDirectory + account.used.at_least_zero() + account.reserved + others.usage;
  const uint64_t blocks = left_below_limit(quota_blocks(quota), used.blocks);
  const uint64_t objects = left_below_limit(quota.objects.hard, used.objects());
  const bool is_exceeded = quota.bytes.hard != 0 && used.blocks > quota_blocks(quota);
  if (more.blocks > blocks || more.objects() > objects || is_exceeded) return QuotaFit::kNo;
  const uint64_t shares = kUnpolledShareDivisor * others.bricks;
  const wire::QuotaUsage spent = account.spent + more;
  const bool is_in_share = spent.blocks <= blocks / shares && spent.objects() <= objects / shares;
  return others.round != 0 && is_in_share ? QuotaFit::kSurely : QuotaFit::kIfFiguresHold;
}

}  // namespace

void QuotaReservation::release(QuotaState& state) {
  state_ = nullptr;
  auto& accounts = state.accounts.by_number();
  for (const uint32_t number : std::exchange(quotas_, {})) {
    // The account may have been removed and created again since the reservation, so the sum must not become negative.
    if (const auto found = accounts.find(number); found != accounts.end())
      found->second.reserved = (found->second.reserved - usage_).at_least_zero();
  }
}

QuotaReservation::~QuotaReservation() {
  if (state_ == nullptr) return;
  const MutexLock lock(state_->mutex);
  release(*state_);
}

Result<void> QuotaEnforcer::reserve(const QuotaCharge& more, QuotaReservation& into, std::span<const uint32_t> except) {
  MutexLock lock(state_.mutex);
  const auto each_entered = [&](const auto& visit) REQUIRES(state_.mutex) {
    state_.accounts.for_each_of(more.label, [&](QuotaAccount& account) {
      if (std::ranges::count(except, account.quota.number) == 0) visit(account);
    });
  };
  const auto worst_fit = [&]() REQUIRES(state_.mutex) {
    const wire::QuotaPeers* const peers = state_.peers.get();
    QuotaFit worst = QuotaFit::kSurely;
    each_entered([&](QuotaAccount& account) { worst = std::max(worst, judge_quota_fit(account, more.usage, peers)); });
    return worst;
  };
  QuotaFit fit = worst_fit();
  if (const auto peers = fit == QuotaFit::kSurely ? nullptr : state_.peers) {
    lock.unlock();
    peers->refresh();
    lock.lock();
    fit = worst_fit();
  }
  if (fit == QuotaFit::kNo && !QuotaExemption::applies()) return fail(EDQUOT);
  each_entered([&](QuotaAccount& account) {
    account.reserved += more.usage;
    account.spent += more.usage;
    into.quotas_.push_back(account.quota.number);
  });
  into.state_ = &state_;
  into.usage_ = more.usage;
  return {};
}

wire::QuotaSpace QuotaEnforcer::space(uint32_t label) const {
  wire::QuotaSpace space;
  const MutexLock lock(state_.mutex);
  const wire::QuotaPeers* const peers = state_.peers.get();
  state_.accounts.for_each_of(label, [&](const QuotaAccount& account) {
    wire::QuotaUsage used = wire::kQuotaDirectory + account.used.at_least_zero();
    if (peers != nullptr) used += peers->figure(account.quota.number).usage;
    const uint64_t blocks = quota_blocks(account.quota), objects = account.quota.objects.hard;
    if (blocks != 0 && space.blocks == 0) space.blocks = blocks, space.blocks_used = used.blocks;
    if (objects != 0 && space.objects == 0) space.objects = objects, space.objects_used = used.objects();
    space.blocks_available = std::min(space.blocks_available, left_below_limit(blocks, used.blocks));
    space.objects_available = std::min(space.objects_available, left_below_limit(objects, used.objects()));
  });
  return space;
}

}  // namespace voldfs::store
