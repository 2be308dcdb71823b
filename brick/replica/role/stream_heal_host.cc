#include "brick/replica/role/stream_heal_host.h"

#include <algorithm>

#include "brick/base/check.h"
#include "brick/replica/role/limits.h"

namespace voldfs::replica {

// A position identifies the state of the files only while the primary's copy is exact.
std::optional<Position> StreamHealHost::freeze() {
  const Position position = term_.sequencer.freeze();
  is_frozen_ = true;
  if (!term_.commits.is_closed() && term_.is_intact()) return position;
  thaw();
  return std::nullopt;
}

void StreamHealHost::thaw() {
  term_.sequencer.thaw();
  is_frozen_ = false;
}

// The ranges are registered before the second check. Each request therefore either sees the ranges, or is detected by
// that check.
bool StreamHealHost::defer(const DeferredRanges::Files& files) {
  CHECK(term_.follows_total_power_loss && term_.first_view.is_in_sync(targets_.front()));  // NEW_BOOT, WAS_IN_SYNC
  // Without this first check, ranges that have already been marked as done would be registered again.
  if (term_.commits.may_have_served()) return false;
  term_.deferred.hold(files);
  has_deferred_ = !term_.commits.may_have_served();  // NOT_SERVED
  if (!has_deferred_) term_.deferred.release();
  return has_deferred_;
}

void StreamHealHost::pace() {
  if (job_ == nullptr || is_frozen_.load()) return;
  job_->set_progress(progress_->done());
  // The result can be ignored, because the heal's link fails when the term ends.
  static_cast<void>(job_->pace([this] { return !term_.commits.is_closed(); }));
}

void StreamHealHost::follow(Position position) {
  for (const Id& target : targets_) term_.commits.keep_after(target, position.index);
}

void StreamHealHost::slow_writers(int64_t delay_us) {
  const int64_t wanted_us = is_slow_ != nullptr && is_slow_->load() ? 0 : delay_us;
  term_.sequencer.add_slowdown(wanted_us - std::exchange(slowdown_us_, wanted_us));
}

bool StreamHealHost::await_applied() {
  return term_.commits.drain(term_.context.timeouts.silence_ms) && are_all_awaited();
}

// There is no timeout, because a slow disk may take long. But a target without a stream is not waited for, because it
// may itself be waiting for the heal that runs this comparison.
bool StreamHealHost::catch_up() {
  const uint64_t index = settled_position().index;
  for (const Id& target : targets_) {
    for (FollowerState follower; (follower = term_.commits.follower(target)).report.applied < index;) {
      if (term_.commits.is_closed() || !follower.is_streaming || !follower.is_awaited) return false;
      term_.commits.drain(kRoleTickMs);
    }
  }
  return are_all_awaited();
}

bool StreamHealHost::are_all_awaited() const {
  return std::ranges::all_of(targets_, [this](const Id& target) { return term_.commits.follower(target).is_awaited; });
}

}  // namespace voldfs::replica
