#include "brick/replica/role/slowness_monitor.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::replica {

void SlownessMonitor::watch_disks() {
  const int64_t now_ms = boottime_ms();
  const DiskLoad own = term_.context.disk_meter.load(now_ms);
  own_lag_.sample_disk(own);
  if (own.works) disk_worked_ms_ = now_ms;
  bool has_any_seek_latency = own.has_seek_latency;
  for (Member& member : table_.members()) {
    const Id voter = voter_for(table_.reachable(), member.replica);
    const DiskLoad load = term_.context.voter.disk_load_of(voter);
    member.lag.sample_disk(load);
    if (load.works) member.disk_worked_ms = now_ms;
    if (load.reads_slowly) member.read_slowly_ms = now_ms;
    has_any_seek_latency |= load.has_seek_latency && table_.view().is_in_sync(voter);
  }
  term_.sequencer.set_prefetching(has_any_seek_latency);
}

Slowness SlownessMonitor::detect_slowness() {
  const int64_t now_ms = boottime_ms();
  own_lag_.sample_primary(now_ms, term_.sequencer.change_wait_ms(), term_.sequencer.sync_wait_ms());
  std::vector<const LagTracker*> current;
  std::vector<Id> current_ids;
  const uint64_t sent = term_.commits.flushed();
  for (Member& member : table_.members()) {
    const MemberState state = table_.state_of(member);
    member.lag.sample_secondary(now_ms, state.follower, sent, member.peer.transit());
    if (state.can_take_over()) current.push_back(&member.lag), current_ids.push_back(member.replica);
  }
  const bool probes = current.size() >= 2 && now_ms >= probes_from_ms_;
  bool do_all_links_seem_slow = probes;
  for (Member& member : table_.members()) {
    const MemberState state = table_.state_of(member);
    const bool is_probed = probes && state.can_take_over();
    member.probe.compare_with(is_probed ? current_ids[current_ids[0] == member.replica ? 1 : 0] : Id{});
    if (state.can_take_over() && !member.probe.seems_slow()) do_all_links_seem_slow = false;
    std::vector<const LagTracker*> others{&own_lag_};
    std::ranges::remove_copy(current, std::back_inserter(others), &member.lag);
    const Slowness detected = member.lag.detect_slowness(others, timeouts_.slow_ms());
    if (detected != Slowness::kNone) {
      if (std::exchange(member.slowness, detected) == Slowness::kNone) {
        spdlog::warn("replica_slow replica={} cause={}", member.replica.uuid(), to_string(detected));
        member.probation.note_slow(state.is_in_sync);
      }
      member.slow_ms = now_ms;
    } else if (member.lag.is_late()) {
      if (member.slowness != Slowness::kNone) member.slow_ms = now_ms;
    } else if (now_ms - member.slow_ms >= std::max(member.probation.duration_ms(timeouts_), timeouts_.stall_ms())) {
      member.slowness = Slowness::kNone;
    }
    const bool is_slow = member.slowness != Slowness::kNone || (others.size() >= 2 && member.lag.has_choked_link());
    member.peer.set_slow(is_slow);
    term_.commits.set_slow(state.peer.voter, is_slow);
  }
  if (!own_lag_.detect_slow_uplink(current, do_all_links_seem_slow, term_.client_bytes.exchange(0),
                                   timeouts_.slow_ms()))
    return own_lag_.detect_slowness(current, timeouts_.slow_ms());
  probes_from_ms_ = now_ms + timeouts_.probation_max_ms();
  return Slowness::kLink;
}

bool SlownessMonitor::has_broken_port() {
  if (table_.members().size() != 1) return false;
  const MemberState state = table_.state_of(table_.members().front());
  if (!state.can_take_over() || !table_.is_stalled(state.follower)) return false;
  term_.context.paths.note_stall();
  return is_same_replica(term_.context.paths.broken_port(), term_.context.self());
}

bool SlownessMonitor::is_own_disk_hung() const {
  return is_hung(boottime_ms() - term_.sequencer.disk_wait_ms(), disk_worked_ms_, timeouts_.disk_hang_ms());
}

}  // namespace voldfs::replica
