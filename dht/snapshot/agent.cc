#include "dht/snapshot/agent.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/status/mirror_note.h"
#include "brick/base/status/status.h"
#include "dht/snapshot/control.h"
#include "dht/snapshot/control_calls.h"

namespace voldfs::dht {
namespace {

// How many times the agent looks for abandoned attempts within abandon_timeout_ms.
constexpr int64_t kAbandonChecksPerTimeout = 10;
// This timeout is short because the agent's other tasks wait in the meantime.
constexpr int64_t kScheduledRetryTimeoutMs = 5'000;

// Removes the snapshots from `expired` without which a mirror would have to compare all files. That concerns the
// mirrors of this volume, this volume as a mirror, and the way back after a promotion.
void spare_for_mirrors(std::vector<Snapshot>& expired, const SnapshotList& list, const VolumeMap& map) {
  const status::Mirroring records = mirroring_of(list);
  const auto is_recent = [](int64_t time_s) { return std::time(nullptr) - time_s < status::kMirrorSpareS; };
  const status::Mirror& own = *records.mirror;
  // Until it has a common snapshot, any snapshot of a new mirror may turn out to be the base.
  if (list.mirroring.is_read_only && own.snapshot.empty()) expired.clear();
  if (own.state != status::MirrorState::kPromoted || is_recent(own.state_since))
    std::erase_if(expired,
                  [&](const Snapshot& each) { return each.id == own.snapshot_id || each.id == own.round->base; });
  for (const status::Follower& follower : records.followers) {
    if (!is_recent(follower.reported) || map.keys.find(follower.key) == nullptr) continue;
    // As for snapshots in use, two slots stay free. A follower must not be able to stop the schedule.
    for (const uint32_t number : {follower.base, follower.goal})
      if (list.snapshots.size() - expired.size() + 2 < kSnapshotsMax)
        std::erase_if(expired, [&](const Snapshot& each) { return each.number == number; });
  }
}

}  // namespace

SnapshotAgent::SnapshotAgent(Brick brick, SnapshotAgentOptions options)
    : brick_(std::move(brick)), options_(std::move(options)) {
  thread_.start("snapshot_agent", [this] { run(); });
}

SnapshotAgent::~SnapshotAgent() {
  ask_to_stop();
  stop_limit_.enforce();
}

void SnapshotAgent::run() {
  do {
    refresh_map();
    if (map_) run_due_tasks(*map_);
    else volume_.reset();
    if (!map_ && brick_.stop_mirror) brick_.stop_mirror();
  } while (thread_.wait(map_ ? options_.poll_interval_ms : options_.sync_interval_ms));
  volume_.reset();
  stop_limit_.note_ended();
}

void SnapshotAgent::refresh_map() {
  const uint64_t taken = brick_.maps_taken();
  if (std::exchange(maps_taken_, taken) == taken) return;
  map_.reset();
  const std::string json = brick_.map();
  // This test avoids parsing the map of a volume that has no snapshots.
  if (json.find(kSnapshotsOption) == std::string::npos) return;
  auto map = VolumeMap::parse(json);
  if (!log_outcome("read_map", map.map([](const VolumeMap&) {}))) return;
  if (map->root_home != brick_.ordinal || !map->started || !map->options.contains(kSnapshotsOption)) return;
  const auto schedule = SnapshotSchedule::of(map->options);
  log_outcome("read_schedule", schedule.map([](const SnapshotSchedule&) {}));
  schedule_ = schedule.value_or(SnapshotSchedule{});
  map_ = std::move(*map);
}

void SnapshotAgent::run_due_tasks(const VolumeMap& map) {
  const auto is_take_due = [this] {
    return boottime_ms() >= next_take_ms_ && !list_.mirroring.is_read_only &&
           schedule_.is_due(list_, std::time(nullptr));
  };
  if (boottime_ms() < next_sync_ms_ && !is_take_due()) return;
  const bool is_authoritative = log_outcome("spread_list", sync_list(map));
  next_sync_ms_ = boottime_ms() + options_.sync_interval_ms;
  if (!is_authoritative) {
    // Reconnect next time, because the addresses of the bricks may have changed.
    volume_.reset();
    next_take_ms_ = std::max(next_take_ms_, next_sync_ms_);
    return;
  }
  if (brick_.supervise_mirror) log_outcome("supervise_mirror", brick_.supervise_mirror(*volume_, list_));
  if (list_.mirroring.is_read_only) log_outcome("expire_mirrored", expire_mirrored());
  if (is_take_due() && !log_outcome("run_schedule", take_scheduled()))
    next_take_ms_ = boottime_ms() + std::min(options_.retry_delay_ms, schedule_.rules.front().period_s * 1000);
  if (boottime_ms() >= next_abort_ms_) {
    log_outcome("abort_abandoned", abort_abandoned());
    next_abort_ms_ = boottime_ms() + options_.abandon_timeout_ms / kAbandonChecksPerTimeout;
  }
}

Explained<void> SnapshotAgent::sync_list(const VolumeMap& map) {
  if (!volume_) {
    client::ClientOptions client = options_.client;
    client.secret = brick_.servers_key();
    if (client.secret.empty()) return explain("This brick does not have the servers' key.");
    client.cancel = stop_limit_.token();
    auto opened = open_for_snapshots(map, std::move(client));
    if (!opened) return explain(opened.error());
    volume_ = std::move(*opened);
  }
  return sync_snapshot_list(*volume_).map([this](const MergedSnapshotList& found) { list_ = found.list; });
}

Explained<void> SnapshotAgent::expire_mirrored() {
  // A full list gets no new snapshot until a changed schedule or the end of a use lets one expire.
  if (list_.next == expired_at_next_ && list_.snapshots.size() < kSnapshotsMax) return {};
  return delete_expired(kSnapshotsMax).map([this] { expired_at_next_ = list_.next; });
}

Explained<void> SnapshotAgent::take_scheduled() {
  // Delete before taking. Otherwise a full list would stay full, even under a schedule that keeps fewer snapshots.
  if (list_.snapshots.size() >= kSnapshotsMax) {
    if (auto deleted = delete_expired(list_.snapshots.size() - kSnapshotsMax + 1); !deleted) return deleted;
  }
  const auto taken = take_snapshot(*volume_, {.name = kScheduledSnapshotName,
                                              .is_scheduled = true,
                                              .retry_timeout_ms = kScheduledRetryTimeoutMs,
                                              .stop = thread_.stop_token()});
  if (!taken) return explain(taken.error());
  spdlog::info("snapshot_scheduled name={}", taken->name);
  return delete_expired(kSnapshotsMax);
}

Explained<void> SnapshotAgent::delete_expired(size_t count_max) {
  const auto found = list_snapshots(*volume_);
  if (!found) return explain(found.error());
  // The schedule may just have been changed to keep more snapshots, so leave the deletion to the next run.
  if (SnapshotSchedule::of(volume_->map()->options) != schedule_) return {};
  // A restore that is running, or that has to be repeated, may need the oldest snapshot.
  constexpr int64_t kRestoreGrace_s = 86'400;
  const auto is_recent_undo = [](const Snapshot& each) {
    return each.name.starts_with(kUndoSnapshotName) && std::abs(::time(nullptr) - each.created_s) < kRestoreGrace_s;
  };
  const std::vector<Snapshot>& all = found->list.snapshots;
  if (all.size() + 1 < kSnapshotsMax && std::ranges::any_of(all, is_recent_undo)) return {};
  std::vector<Snapshot> expired = schedule_.expired(found->list);
  spare_for_mirrors(expired, found->list, *volume_->map());
  defer_snapshots_in_use(expired, all.size());
  for (const Snapshot& snapshot : expired) {
    if (count_max-- == 0 || thread_.stop_token().stop_requested()) break;
    if (auto deleted = delete_snapshot(*volume_, snapshot.name); !deleted) return deleted;
    spdlog::info("snapshot_expired name={}", snapshot.name);
  }
  return {};
}

void SnapshotAgent::defer_snapshots_in_use(std::vector<Snapshot>& expired, size_t listed) {
  const std::map<uint32_t, int64_t> deferred_before = std::exchange(deferred_since_ms_, {});
  if (expired.empty()) return;
  const int64_t period_ms = schedule_.rules.front().period_s * 1000;
  const auto used = snapshots_in_use(*volume_, std::clamp(period_ms, options_.in_use_min_ms, options_.in_use_max_ms));
  log_outcome("find_used", used.map([](const auto&) {}));
  // Two slots in the list stay free, for the next scheduled snapshot and for a manual one. If not all deletions can be
  // deferred, the newest snapshots have priority.
  size_t kept = listed - expired.size();
  for (size_t at = expired.size(); at-- > 0 && kept + 2 < kSnapshotsMax;) {
    const Snapshot& snapshot = expired[at];
    if (used && !used->contains(snapshot.number)) continue;
    const auto before = deferred_before.find(snapshot.number);
    const int64_t since_ms = before != deferred_before.end() ? before->second : boottime_ms();
    deferred_since_ms_[snapshot.number] = since_ms;
    if (boottime_ms() - since_ms >= options_.deferral_max_ms) continue;
    if (before == deferred_before.end()) spdlog::info("snapshot_spared name={}", snapshot.name);
    expired.erase(expired.begin() + static_cast<ptrdiff_t>(at));
    ++kept;
  }
}

Explained<void> SnapshotAgent::abort_abandoned() {
  const ControlCalls calls(*volume_);
  uint64_t number = 0;
  for (const Answer& answer : calls.ask(calls.bricks(), wire::Request(wire::Op::kStatus))) {
    if (!answer.status) continue;
    const auto brick =
        status::Brick::from_wire({reinterpret_cast<const char*>(answer.reply.data.data()), answer.reply.data.size()});
    if (!brick.snapshots.has_value()) continue;
    // If a wrong clock makes the agent abort an attempt that is still running, its process starts another attempt.
    const int64_t age_s = std::abs(std::time(nullptr) - brick.snapshots->incomplete_since);
    if (age_s >= options_.abandon_timeout_ms / 1000) number = std::max(number, brick.snapshots->incomplete);
  }
  if (number < list_.next) return {};
  return abort_snapshots(*volume_, static_cast<uint32_t>(number)).map([number] {
    spdlog::info("snapshot_abandoned number={}", number);
  });
}

bool SnapshotAgent::log_outcome(const char* task, const Explained<void>& outcome) {
  const std::string error = outcome ? "" : outcome.error();
  const bool is_new_error = std::exchange(last_errors_[task], error) != error;
  if (!outcome && is_new_error && !thread_.stop_token().stop_requested())
    spdlog::warn("snapshot_agent_failed duty={} reason=\"{}\"", task, error);
  return outcome.has_value();
}

}  // namespace voldfs::dht
