#include "brick/replica/role/verifier.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

Verifier::Verifier(Term& term, Membership& membership, DamageResponse& damage)
    : term_(term),
      membership_(membership),
      state_(term.needs_comparison, [this] { thread_.notify(); }),
      comparer_(term, membership, damage, state_),
      sweeper_(term, comparer_, state_),
      verification_(term, membership, comparer_, sweeper_, state_) {
  verification_.follow_schedule();
  thread_.start("verify", [this] { run(); });
}

void Verifier::request_sweep() {
  term_.context.copy.as_compared_copy().sweeps.request();
  state_.request_sweep();
}

bool Verifier::has_found_intact(const Id& voter) const {
  return state_.has_found_intact(voter, current_participants(membership_));
}

bool Verifier::has_no_repair_due() const { return state_.has_no_repair_due(current_participants(membership_)); }

bool Verifier::is_idle() const { return state_.is_idle(current_participants(membership_)); }

void Verifier::stop() {
  thread_.stop();
  comparer_.cancel();
  thread_.join();
}

void Verifier::run() {
  const store::RootScope root;
  int64_t hourly_check_ms = boottime_ms() + kVerifyLookMs, next_sweep_ms = 0, retry_ms = kSweepRetryFirstMs;
  bool with_marked = true;
  while (thread_.wait(next_sweep_ms <= boottime_ms() ? 0 : kRoleTickMs) && !term_.commits.is_closed()) {
    if (boottime_ms() >= hourly_check_ms) {
      hourly_check_ms = boottime_ms() + kVerifyLookMs;
      state_.set_awaits_repair(false);
      if (verification_.is_due()) request({});
    }
    if (comparer_.update_participants()) {
      next_sweep_ms = 0, with_marked = true;
      state_.set_awaits_repair(false);
      sweeper_.reset_limit();
      verification_.reset_failures();
    }
    const VerifierState::Requests requests = state_.take_requests();
    if (requests.has_sweep_or_suspects) next_sweep_ms = 0;
    verification_.follow_schedule();
    if ((requests.has_verification || (next_sweep_ms > boottime_ms() && !state_.awaits_repair())) &&
        verification_.may_run()) {
      sweeper_.pause();
      if (const auto backoff_ms = verification_.run_slice()) thread_.wait(backoff_ms);
      next_sweep_ms = 0, with_marked = true;
      continue;
    }
    if (state_.awaits_repair()) next_sweep_ms = hourly_check_ms;
    if (next_sweep_ms > boottime_ms()) {
      sweeper_.pause();
      continue;
    }
    const Explained<SweepStep> step = sweeper_.step(with_marked);
    with_marked = !step.has_value();
    std::optional<std::string> sweep_error;
    if (step.has_value()) {
      next_sweep_ms = *step == SweepStep::kMoreToDo ? 0 : hourly_check_ms;
      retry_ms = kSweepRetryFirstMs;
      sweep_error = sweeper_.skipped();
    } else {
      spdlog::info("sweep_postponed reason=\"{}\"", step.error());
      next_sweep_ms = boottime_ms() + std::exchange(retry_ms, std::min(2 * retry_ms, kVerifyLookMs));
      if (retry_ms > kSweepFailingMs) sweep_error = step.error();
    }
    verification_.follow_schedule();
    state_.end_sweep_step(step, sweep_error, comparer_.participants());
  }
}

}  // namespace voldfs::replica
