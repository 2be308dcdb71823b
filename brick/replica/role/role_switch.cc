#include "brick/replica/role/role_switch.h"

#include <pthread.h>
#include <spdlog/spdlog.h>

#include <ctime>

#include "brick/base/clock.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

void RoleSwitch::start(Gateway& gateway) {
  thread_ = std::thread([this, &gateway] { run(gateway); });
}

void RoleSwitch::stop(bool is_killed) {
  is_killed_ = is_killed;
  is_stopping_ = true;
  if (!is_killed && !context_.is_volume_stopping()) secondary_.announce_stop();
  if (const auto leading = primary()) leading->block_replies();
  wakeup_.notify();
  if (thread_.joinable()) thread_.join();
}

void RoleSwitch::wake() {
  wakeup_.notify();
  secondary_.wake();
  if (const auto leading = primary()) leading->membership().wake();
}

TreeState RoleSwitch::candidacy() const {
  const bool declines_candidacy = boottime_ms() < no_candidacy_until_ms_.load() || context_.is_volume_stopping();
  const auto leading = primary();
  // The journal learns of a failure only when the term has ended, so ask the primary.
  const bool has_failed = leading && leading->has_failed();
  TreeState state = context_.copy.journal().lasting_state();
  if (has_failed || is_stopping_.load() || declines_candidacy || !context_.is_disk_ok())
    state.condition = Condition::kUnusable;
  return state;
}

std::shared_ptr<Primary> RoleSwitch::primary() const {
  const MutexLock lock(mutex_);
  return primary_;
}

VerificationStatus RoleSwitch::last_verification() const {
  const MutexLock lock(mutex_);
  return last_verification_;
}

bool RoleSwitch::serves() const {
  const auto leading = primary();
  return leading && has_server_.load() && leading->is_serving();
}

void RoleSwitch::set_primary(std::shared_ptr<Primary> primary) {
  const MutexLock lock(mutex_);
  if (primary_) last_verification_ = primary_->verifier().status();
  // The next primary continues a running verification.
  last_verification_.is_running = false;
  primary_ = std::move(primary);
  if (primary_ && is_stopping_.load()) primary_->block_replies();
}

void RoleSwitch::run(Gateway& gateway) {
  ::pthread_setname_np(::pthread_self(), "role");
  const store::RootScope root;
  uint64_t last_term = 0;
  bool has_reported_rollback = false;
  for (; !is_stopping_.load(); wakeup_.wait(is_stopping_.load() ? 0 : kRoleTickMs)) {
    const VoterState voter = context_.voter.state();
    if (voter.was_rolled_back && !std::exchange(has_reported_rollback, true))
      context_.copy.report_damage(
          "/",
          "The disk was rolled back, for example to an LVM snapshot. The other replicas will bring it up to date.");
    if (!voter.led || context_.is_volume_stopping()) continue;
    // If the term was kept, the volume has been started again, and a new election is needed.
    if (voter.led->term == std::exchange(kept_term_, 0)) context_.voter.resign({});
    if (voter.led->term == last_term) continue;
    last_term = voter.led->term;
    secondary_.suspend();
    context_.copy.journal().end_provisional();
    // If a sync has failed since the election, the view lacks the new boot id that tells the clients of the loss.
    const Condition condition = context_.copy.journal().state().condition;
    // The DiskWatch may not have noticed a loss of the metadata files yet.
    const bool is_erased = context_.copy.tree().metadata_watch().check_erased();
    if (is_erased || condition == Condition::kUnusable || condition < voter.elected_as) context_.voter.resign({});
    else lead(gateway, voter);
    secondary_.resume();
  }
  if (!is_killed_.load()) await_removal();
  secondary_.suspend();
}

void RoleSwitch::lead(Gateway& gateway, const VoterState& elected) {
  ++elections_won_;
  const auto primary = std::make_shared<Primary>(context_, *elected.led);
  spdlog::info("primary_begins term={} condition={}", primary->term(),
               to_string(context_.copy.journal().state().condition));
  set_primary(primary);
  StepDown step_down{"its server does not start"};
  std::unique_ptr<Companion> companion;
  if (const auto server = primary->start(options_.server, elected.elected_ms)) {
    gateway.set_server(*server);
    has_server_ = true;
    if (options_.start_companion) companion = options_.start_companion(**server);
    step_down = await_step_down(*primary);
    has_server_ = false;
    gateway.set_server(nullptr);
    if (companion) companion->ask_to_stop();
  } else if (const auto due = primary->due_step_down()) {
    step_down = *due;  // For example, the start has found damage.
  } else {
    spdlog::error("primary_failed reason=\"{}\"", server.error());
    no_candidacy_until_ms_ = boottime_ms() + context_.timeouts.stall_ms();
  }

  spdlog::info("primary_ends term={} reason=\"{}\" successor={}", primary->term(), step_down.reason,
               step_down.successor.uuid());
  primary->drain(step_down);
  // No replica should take over while the volume stops. The term is checked because a deposed replica may already have
  // won the next one.
  if (context_.is_volume_stopping()) kept_term_ = primary->term();
  else if (const auto led = context_.voter.state().led; led && led->term == primary->term() && !is_killed_.load())
    context_.voter.resign(step_down.successor);
  primary->stop_server();
  companion.reset();
  primary->stop();
  set_primary(nullptr);
}

StepDown RoleSwitch::await_step_down(Primary& primary) {
  for (;; wakeup_.wait(kRoleTickMs)) {
    if (is_killed_.load()) return {"killed", {}, true};
    primary.step_down_if_cut_off();
    primary.step_down_if_slow_to_read();
    if (const auto due = primary.due_step_down()) return *due;
    if (is_stopping_.load()) return {"it stops", primary.best_successor()};
  }
}

// Waits until a view excludes this replica, so that the others need not wait for a timeout after it exits. Its vote may
// be needed for that view.
void RoleSwitch::await_removal() {
  const int64_t deadline_ms = boottime_ms() + context_.timeouts.silence_ms;
  for (; boottime_ms() < deadline_ms; wakeup_.wait(kRoleTickMs)) {
    if (context_.is_volume_stopping()) {
      // The link closes when the primary has learned of the stop and has sent its last record.
      if (!secondary_.has_link()) return;
      continue;
    }
    const VoterState voter = context_.voter.state();
    if (voter.led) context_.voter.resign({});
    if (!voter.view || !voter.view->is_in_sync(context_.self())) return;
    const View& view = *voter.view;
    if (std::ranges::none_of(voter.reachable, [&](const Id& other) { return view.is_in_sync(other); })) return;
    if (view.primary != context_.self() && view.in_sync.size() <= view.min_in_sync) return;
  }
}

}  // namespace voldfs::replica
