#include "brick/server/state/snapshot_upkeep.h"

#include <spdlog/spdlog.h>

#include "brick/base/status/mirror_note.h"
#include "brick/base/status/status.h"
#include "brick/server/state/reserve_policy.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/past/merge.h"
#include "brick/store/past/recovery.h"

namespace voldfs::server {
namespace {

constexpr int64_t kSnapshotUpkeepMs = 5'000;

}  // namespace

void SnapshotUpkeep::heed_map() {
  if (!past_.directory->has_snapshots()) return;
  const std::string schedule = past_.directory->map_options()[kSnapshotKeepOption];
  if (std::exchange(schedule_, schedule) != schedule)
    scheduled_since_s_ = schedule.empty() || schedule == "off" ? 0 : ::time(nullptr);
  if (!std::exchange(has_thread_, true)) thread_.start("snapshots", [this] { run(); });
}

void SnapshotUpkeep::run() {
  const store::DiskScope scope(&past_.disk);
  do {
    // A deleted layer that is missing must break the earlier snapshots before it is forgotten.
    auto done = past_.layers.check().and_then([this] { return merge_deleted(); });
    // On a full disk the removed files wait where they are, which harms nobody.
    if (const auto finished = store::past::finish_removals(past_); !finished && !store::is_full(finished.error()))
      done = finished;
    const int error = done || done.error().code == EAGAIN || done.error().code == ECANCELED ? 0 : done.error().code;
    if (error_.exchange(error) != error && error != 0) spdlog::warn("snapshot_not_freed error={}", error);
    // These are estimates, so it does not matter if a full disk refuses them.
    static_cast<void>(past_.layers.save_usage());
  } while (thread_.wait(kSnapshotUpkeepMs));
  static_cast<void>(past_.layers.save_usage());  // As above, a failure does not matter.
}

Result<void> SnapshotUpkeep::merge_deleted() {
  const auto set = past_.layers.current();
  const std::stop_token stop = thread_.stop_token();
  Result<void> all;
  for (const auto& layer : set->all) {
    if (!set->list.is_deleted(layer->number)) continue;
    Pacer::Job job(past_.directory->pacer(), JobKind::kSnapshotDeletion);
    const auto run = [&](double done, const std::function<Result<void>()>& step) -> Result<void> {
      job.set_progress(done);
      if (!job.pace([&] { return !stop.stop_requested(); })) return fail(ECANCELED);
      const auto stepped = step();
      return stepped == fail(ENOSPC) ? run_with_loan(reserve_, store::Reserve::Purpose::kUpkeep, step) : stepped;
    };
    if (auto merged = store::past::merge_layer(past_, *layer, run, stop); !merged) all = merged;
  }
  return all;
}

status::Snapshots SnapshotUpkeep::status() const {
  const auto set = past_.layers.current();
  status::Snapshots out;
  out.scheduled_since = scheduled_since_s_;
  if (const int error = error_; error != 0) out.error = std::generic_category().message(error);
  if (set->list.mirroring.version != 0) {
    status::Mirroring records = mirroring_of(set->list);
    if (records.mirror.held) records.mirror.held->sealed_key = {};
    out.mirroring = std::move(records);
  }
  for (const Snapshot& each : set->list.snapshots) {
    status::Snapshot& told = out.list.emplace_back();
    told.number = each.number, told.name = each.name, told.created = each.created_s;
    told.scheduled = each.is_scheduled, told.broken = set->list.is_broken(each.number);
  }
  for (const auto& layer : set->all) {
    const uint64_t bytes = std::max<int64_t>(layer->bytes, 0), inodes = std::max<int64_t>(layer->inodes, 0);
    out.bytes += bytes, out.inodes += inodes;
    const auto told = std::ranges::find(out.list, layer->number, &status::Snapshot::number);
    if (told != out.list.end()) told->bytes = bytes, told->inodes = inodes;
    else if (set->list.is_deleted(layer->number)) ++out.deleting;
    else out.incomplete = layer->number, out.incomplete_since = layer->known_since_s;
  }
  return out;
}

}  // namespace voldfs::server
