#pragma once

#include <span>
#include <vector>

#include "brick/base/result.h"
#include "brick/store/tables/quota_state.h"

namespace voldfs::store {

// Quota that is set aside for one change. QuotaEnforcer::reserve() fills it in. It is released when the change is
// recorded with QuotaLedger::record(), or else by the destructor. One thread uses it.
class QuotaReservation {
 public:
  QuotaReservation() = default;
  ~QuotaReservation();
  QuotaReservation(const QuotaReservation&) = delete;
  QuotaReservation& operator=(const QuotaReservation&) = delete;

  // Gives the reserved quota back, if there is any.
  void release(QuotaState& state) REQUIRES(state.mutex);

 private:
  friend class QuotaEnforcer;

  QuotaState* state_ = nullptr;  // Null while nothing is reserved.
  wire::QuotaUsage usage_;
  std::vector<uint32_t> quotas_;
};

// Enforces the hard limits. A change that may increase usage calls reserve() first, so that the concurrent requests of
// one brick cannot exceed a limit together.
//
// A limit applies to the sum over all bricks, but the figures of the other bricks come from a periodic poll. Between
// two polls, a brick therefore spends only a small share of what is left. It polls again before it spends more than
// that, and before it refuses a change.
//
// This is a part of QuotaLedger, which explains labels. Any thread may use it.
class QuotaEnforcer {
 public:
  explicit QuotaEnforcer(QuotaState& state) : state_(state) {}

  // Reserves `more.usage` in every quota that `more.label` counts for, except those in `except`. `into` must be unused.
  // The call may block while it polls the other bricks.
  //
  // Fails with EDQUOT if the usage does not fit. If a limit on bytes is already exceeded, even zero usage does not fit.
  // A thread with a QuotaExemption is never refused.
  Result<void> reserve(const QuotaCharge& more, QuotaReservation& into, std::span<const uint32_t> except = {});

  // Returns the innermost limits that apply to `label`, their usage on all bricks, and how much is still available
  // under all of its quotas. It uses the figures of the last poll.
  wire::QuotaSpace space(uint32_t label) const;

 private:
  QuotaState& state_;
};

}  // namespace voldfs::store
