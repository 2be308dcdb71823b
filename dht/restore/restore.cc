#include "dht/restore/restore.h"

#include <fmt/format.h>

#include <algorithm>

#include "dht/components.h"
#include "dht/restore/restore_job.h"
#include "dht/restore/restored_path.h"
#include "dht/snapshot/control.h"

namespace voldfs::dht {
namespace {

constexpr size_t kPreviewPathsMax = 3;

// Tells the bricks that this session is a restore, which exempts it from quota limits. Errors are ignored, because
// taking the undo snapshot runs into the same problem and reports it. A brick of release 0.4.0 does not know this step,
// and enforces its quotas for each change.
void announce_restore(Volume& volume, const Snapshot& source) {
  Components& parts = volume.components();
  const auto make = [&](SubvolumeId) {
    return wire::Request(
        wire::Op::kSnapshotControl,
        wire::SnapshotControlBody{.step = wire::SnapshotStep::kBeginRestore, .snapshot = source.number});
  };
  parts.rpc.ask(parts.topology.all_ordinals(), make, kAsRoot);
}

void describe_changes(const RestoreJob& job) {
  RestorePreview& preview = job.report.preview;
  const TreeMatch& match = job.match;
  const auto list = [](std::vector<std::string>& paths, const PartialTree& tree, const auto& changes) {
    for (size_t i = 0; i < std::min(changes.size(), kPreviewPathsMax); ++i) paths.push_back(tree.path_of(changes[i]));
    return changes.size();
  };
  preview.names_restored = list(preview.some_restored, job.trees.older, match.missing);
  preview.names_removed = list(preview.some_removed, job.trees.newer, match.extra);
  preview.objects_reverted = list(preview.some_reverted, job.trees.older, match.modified);
  preview.is_equal = match.is_equal();
}

// Pairs the newer snapshot with the one before it.
Explained<SnapshotPair> latest_changes(const RestoreJob& job) {
  const auto found = list_snapshots(job.volume);
  if (!found) return explain(found.error());
  Snapshot before = job.pair.older.snapshot();
  for (const Snapshot& each : found->list.snapshots)
    if (each.number > before.number && each.number < job.pair.newer.snapshot().number) before = each;
  return SnapshotPair::open(job.volume, before, job.pair.newer.snapshot());
}

// Checks that the restore fits on the bricks. If it fits only without the undo snapshot, this decides not to keep that
// snapshot.
Explained<void> check_space_and_choose_undo(RestoreJob& job, const RestoreOptions& options) {
  const bool wants_undo = options.keeps_undo;
  auto space = wants_undo ? check_restore_space(job, nullptr) : SpaceCheckResult();
  if (!space) return explain(space.error());
  job.report.preview.keeps_undo = wants_undo && space->shortage.empty();
  if (!job.report.preview.keeps_undo) {
    space = latest_changes(job).and_then([&](const SnapshotPair& recent) { return check_restore_space(job, &recent); });
    if (!space) return explain(space.error());
  }
  if (!space->shortage.empty()) {
    return explain(fmt::format("{} {} Do not delete snapshot {}, which you are restoring.", space->shortage,
                               options.space_advice, job.pair.older.snapshot().name));
  }
  job.files.trimmed = std::move(space->trimmed);
  return {};
}

bool is_covered_by(const RestorePreview& now, const RestorePreview& agreed) {
  return !agreed.is_equal &&
         (now.path == agreed.path && now.is_path_new == agreed.is_path_new &&
          now.names_removed <= agreed.names_removed && now.objects_reverted <= agreed.objects_reverted &&
          (now.keeps_undo || !agreed.keeps_undo));
}

// Plans the restore and runs all checks, without changing the volume.
Explained<void> plan_and_check(RestoreJob& job, const RestoredPath& path, const RestoreOptions& options) {
  const auto found = path.resolve(job.pair);
  if (!found) return explain(found.error());
  const std::optional<ComparedPath>& below = *found;
  job.report.preview.path = below ? below->path : "/";
  job.report.preview.is_path_new = below && !below->older;
  if (auto planned = plan_restore(job, below); !planned) return planned;
  describe_changes(job);
  if (auto reported = report_quota_changes(job); !reported) return explain(job.pair.describe(reported.error()));
  if (job.match.is_equal()) return {};
  for (const auto check : {check_no_writers, check_not_protected, check_restore_quotas})
    if (auto passed = check(job); !passed) return passed;
  if (auto fits = check_space_and_choose_undo(job, options); !fits) return fits;
  if (options.agreed && !is_covered_by(job.report.preview, *options.agreed))
    return explain(
        "The files have changed since the restore was previewed. Stop the programs that write to them, and try again.");
  return {};
}

Explained<void> delete_undo_snapshot(Volume& volume, const Snapshot& undo) {
  return delete_snapshot(volume, undo.name, undo.id).map_error([&](const std::string& why) {
    return fmt::format("The temporary snapshot {} could not be deleted. {}", undo.name, why);
  });
}

tl::unexpected<std::string> refuse_restore(Volume& volume, const Snapshot& undo, const std::string& why) {
  const auto deleted = delete_undo_snapshot(volume, undo);
  return explain(why + " Nothing was restored." + (deleted ? "" : " " + deleted.error()));
}

Explained<RestoreReport> run_restore(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options,
                                     bool is_dry_run) {
  const auto path = RestoredPath::parse(options.path);
  if (!path) return explain(path.error());
  announce_restore(volume, snapshot);
  const auto present = take_snapshot(volume, {.name = options.undo_name, .has_timestamp = false});
  if (!present)
    return explain("The restore cannot start, because taking a snapshot of the current state failed. " +
                   present.error());
  const auto pair = SnapshotPair::open(volume, snapshot, *present);
  if (!pair) return refuse_restore(volume, *present, pair.error());

  RestoreReport report;
  RestorePhase phase = RestorePhase::kComparing;
  ProgressCounter steps{[&](const ProgressCounter& count) {
    return !options.progress || options.progress({phase, count.done, count.total, report.copied_bytes});
  }};
  RestoreJob job{volume, *pair, steps, report};
  if (auto passed = plan_and_check(job, *path, options); !passed)
    return refuse_restore(volume, *present, passed.error());
  const bool writes = !is_dry_run && !report.preview.is_equal;
  if (writes && report.preview.keeps_undo) report.undo = *present;
  else if (auto deleted = delete_undo_snapshot(volume, *present); !deleted)
    return explain("Nothing was restored. " + deleted.error());
  if (!writes) return report;

  phase = RestorePhase::kRestoring;
  steps.done = 0;
  const auto written = write_older_tree(job);
  volume.tell_releases();
  if (written) return report;
  return explain(fmt::format("{} Run the restore again to finish it{}.", written.error(),
                             report.undo ? ", or restore snapshot " + present->name + " to undo it" : ""));
}

}  // namespace

Explained<RestoreReport> restore_snapshot(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options) {
  return run_restore(volume, snapshot, options, /*is_dry_run=*/false);
}

Explained<RestorePreview> preview_restore(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options) {
  return run_restore(volume, snapshot, options, /*is_dry_run=*/true).map([](const RestoreReport& report) {
    return report.preview;
  });
}

}  // namespace voldfs::dht
