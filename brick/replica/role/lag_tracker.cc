#include "brick/replica/role/lag_tracker.h"

#include <algorithm>

#include "brick/replica/net/link_probe.h"
#include "brick/replica/stream/limits.h"

namespace voldfs::replica {
namespace {

// A longer gap between two samples means that the sampling thread itself was delayed.
constexpr int64_t kSampleMaxMs = 500;
// With this weight, a replica must take five times as long as the others to count as slow.
constexpr int64_t kOthersBusyWeight = 4;
constexpr int64_t kIdleDivisor = 4;
// Lateness counts less while the disk makes progress, because identical disks start their write-back seconds apart.
constexpr int64_t kWorkingDivisor = 3;
// The primary makes each change before the others, so one long change, such as the removal of a huge file, proves
// nothing.
constexpr int64_t kOneChangeMaxMs = 3'000;

}  // namespace

void LagTracker::advance(int64_t now_ms) {
  elapsed_ms_ = std::min(now_ms - std::exchange(sampled_ms_, now_ms), kSampleMaxMs);
  saturated_ms_ = load_.is_saturated && load_.works ? saturated_ms_ + elapsed_ms_ : 0;
}

void LagTracker::sample_secondary(int64_t now_ms, const FollowerState& follower, uint64_t sent,
                                  const Transit& transit) {
  advance(now_ms);
  const Report& report = follower.report;
  if (!follower.is_streaming || report.applied >= record_.index) record_ = {sent, now_ms};
  const uint64_t sync = follower.is_streaming && !report.syncing.empty() ? report.syncing.front() : 0;
  if (sync == 0 || sync != sync_.index) sync_ = {sync, now_ms};
  const bool is_congested = follower.is_streaming && report.unwritten_bytes > kUnwrittenBytesMax;
  queues_[kChanges].is_busy = report.applied < sent;
  queues_[kChanges].wait_ms = now_ms - record_.since_ms;
  queues_[kSyncs].is_busy = sync != 0 || report.unwritten_bytes != 0;
  queues_[kSyncs].wait_ms = now_ms - (is_congested ? std::min(follower.disk_moved_ms, sync_.since_ms) : sync_.since_ms);
  // A secondary that is catching up has more work than the others, so it does not count as late.
  for (Queue& queue : queues_) queue.is_late = follower.is_awaited && queue.wait_ms >= kLateMs;

  // No data is in flight to a replica that does not read from its socket, so this measures only the network.
  const Transit before = std::exchange(transit_, transit);
  delivered_bytes_ = transit.acknowledged - std::min(transit.acknowledged, before.acknowledged);
  const bool is_choked = before.in_flight != 0 && transit.in_flight != 0 &&
                         (transit.unsent != 0 || delivered_bytes_ < before.in_flight) &&
                         std::cmp_less(delivered_bytes_, kSlowLinkBytesPerMs * elapsed_ms_);
  choked_ms_ = std::max<int64_t>(choked_ms_ + (is_choked ? elapsed_ms_ : -elapsed_ms_), 0);
}

void LagTracker::sample_primary(int64_t now_ms, int64_t change_wait_ms, int64_t sync_wait_ms) {
  advance(now_ms);
  queues_[kChanges] = {change_wait_ms != 0, change_wait_ms >= kLateMs && change_wait_ms < kOneChangeMaxMs,
                       change_wait_ms, queues_[kChanges].debt_ms};
  queues_[kSyncs] = {sync_wait_ms != 0, sync_wait_ms >= kLateMs, sync_wait_ms, queues_[kSyncs].debt_ms};
}

Slowness LagTracker::detect_slowness(std::span<const LagTracker* const> others, int64_t threshold_ms) {
  choked_ms_ = std::min(choked_ms_, threshold_ms);
  bool is_slow = choked_ms_ == threshold_ms && std::ranges::none_of(others, &LagTracker::has_choked_link);
  for (const Kind kind : {kChanges, kSyncs}) {
    Queue& queue = queues_[kind];
    const auto is_busy = [kind](const LagTracker* other) {
      return other->queues_[kind].is_busy || other->saturated_ms_ != 0;
    };
    if (std::ranges::any_of(others, is_busy)) queue.debt_ms -= kOthersBusyWeight * elapsed_ms_;
    else if (queue.is_late) queue.debt_ms += load_.reads ? 0 : elapsed_ms_ / (load_.works ? kWorkingDivisor : 1);
    else if (!queue.is_busy) queue.debt_ms -= std::clamp(queue.debt_ms, -elapsed_ms_, elapsed_ms_ / kIdleDivisor);
    // While its disk works through a long backlog, the replica keeps the credit for the time that the others needed.
    const int64_t credit_max_ms = std::max(threshold_ms / 2, kOthersBusyWeight * saturated_ms_);
    queue.debt_ms = std::clamp(queue.debt_ms, -credit_max_ms, threshold_ms);
    is_slow |= queue.is_late && queue.debt_ms == threshold_ms;
  }
  // With only two replicas, it is impossible to tell which end of the link is slow, or which disk has the normal speed.
  if (!is_slow || others.size() < 2) return Slowness::kNone;
  return has_choked_link() ? Slowness::kLink : Slowness::kDisk;
}

bool LagTracker::detect_slow_uplink(std::span<const LagTracker* const> secondaries, bool seems_slow,
                                    uint64_t client_bytes, int64_t threshold_ms) {
  slow_period_.ms += elapsed_ms_;
  slow_period_.client_bytes += client_bytes;
  for (const LagTracker* secondary : secondaries)
    slow_period_.stream_bytes += secondary->delivered_bytes_ / secondaries.size();
  if (seems_slow && slow_period_.ms < threshold_ms) return false;
  const SlowPeriod period = std::exchange(slow_period_, {});
  return seems_slow &&
         std::cmp_less(std::max(period.stream_bytes, period.client_bytes), kSlowLinkBytesPerMs * period.ms);
}

}  // namespace voldfs::replica
