#include "dht/restore/restore.h"

#include <fmt/format.h>

#include <filesystem>

#include "brick/base/text/user_text.h"
#include "dht/restore/restore_job.h"
#include "dht/snapshot/control.h"

namespace voldfs::dht {
namespace {

Explained<std::vector<std::string>> split_restored_path(const std::string& path) {
  if (path.empty()) return explain("The path is empty. The whole volume is \"/\".");
  std::vector<std::string> names;
  for (const std::filesystem::path& name : std::filesystem::path(path).relative_path()) {
    if (name.empty() || name == ".") continue;
    if (!wire::check_name(name.native()))
      return explain(fmt::format("A path cannot have the name {}.", quote_for_message(name.native())));
    names.push_back(name.native());
  }
  return names;
}

// Follows no symbolic link.
Explained<ComparedPath> find_in_both(const SnapshotPair& pair, const std::vector<std::string>& names) {
  const auto child = [](const SnapshotReader& reader, const Result<MaybeObject>& parent, const std::string& name) {
    return parent.and_then([&](const MaybeObject& dir) {
      return dir && dir->is_directory() ? whole_or_none(reader.lookup(*dir, name, kAsRoot)) : MaybeObject();
    });
  };
  auto was = whole_or_none(pair.older.directory(kRootId, kAsRoot));
  auto is = whole_or_none(pair.newer.directory(kRootId, kAsRoot));
  std::string path, missing_above;
  Id above;
  for (const std::string& name : names) {
    if (const MaybeObject dir = is.value_or(std::nullopt); dir && dir->is_directory()) above = dir->id();
    else if (missing_above.empty()) missing_above = path;
    was = child(pair.older, was, name), is = child(pair.newer, is, name);
    path += "/" + name;
  }
  if (!was || !is) return explain(pair.describe(was ? is.error() : was.error()));
  if (!*was && !*is)
    return explain(fmt::format("Neither snapshot {} nor the volume has {}. A path begins at the root of the volume.",
                               pair.older.snapshot().name, path));
  if (!missing_above.empty())
    return explain(fmt::format("The volume has no directory {} now. Make it first, or restore it.", missing_above));
  return ComparedPath{path, names.back(), above, *was, *is};
}

Explained<ChangedTrees> changes_below(const SnapshotPair& pair, const std::vector<std::string>& names, StepCount& steps,
                                      RestoreReport& report) {
  const auto describe = [&](Error error) { return pair.describe(error); };
  if (names.empty()) return changes_of_volume(pair, steps).map_error(describe);
  const auto path = find_in_both(pair, names);
  if (!path) return explain(path.error());
  report.is_path_new = !path->older;
  return changes_of_path(pair, *path, steps).map_error(describe);
}

std::vector<std::string> quotas_that_end(const RestoreJob& job) {
  std::vector<std::string> paths;
  const auto map = job.volume.map();
  for (const Quota& quota : map->quotas.limits) {
    const PartialTree& tree = job.trees.older.find(quota.directory) ? job.trees.older : job.trees.newer;
    if (tree.find(quota.directory) && !job.match.taken.contains(quota.directory))
      paths.push_back(tree.path_of(quota.directory));
  }
  return paths;
}

// Sets report.undo before its first change.
Explained<void> undo_changes(Volume& volume, const SnapshotPair& pair, const std::vector<std::string>& names,
                             const RestoreOptions& options, RestoreReport& report) {
  StepCount steps{[&](const StepCount& count) {
    const RestorePhase phase = report.undo ? RestorePhase::kRestoring : RestorePhase::kComparing;
    return !options.progress || options.progress({phase, count.done, count.total, report.copied_bytes});
  }};
  const auto trees = changes_below(pair, names, steps, report);
  if (!trees) return explain(trees.error());
  const auto match = match_trees(pair, *trees, steps);
  if (!match) return explain(pair.describe(match.error()));
  if (match->is_equal()) return {};
  const RestoreJob job{volume, pair, *trees, *match, steps, report};
  if (auto fits = check_restore_room(job); !fits) return fits;
  if (auto quiet = check_no_writers(job); !quiet) return quiet;
  report.undo = pair.newer.snapshot();
  report.ended_quotas = quotas_that_end(job);
  steps.done = 0;
  auto written = write_older_tree(job);
  volume.tell_releases();
  return written;
}

}  // namespace

Explained<RestoreReport> restore_snapshot(Volume& volume, const Snapshot& snapshot, const RestoreOptions& options) {
  const auto names = split_restored_path(options.path);
  if (!names) return explain(names.error());
  const auto undo = take_snapshot(volume, {.name = options.undo_name, .has_timestamp = false});
  if (!undo) return explain("A restore first takes a snapshot, by which it can be undone. " + undo.error());
  RestoreReport report;
  const auto done = SnapshotPair::open(volume, snapshot, *undo).and_then([&](const SnapshotPair& pair) {
    return undo_changes(volume, pair, *names, options, report);
  });
  if (report.undo) {
    if (done) return report;
    return explain(fmt::format("{} Run the restore again to finish it, or restore snapshot {} to undo it.",
                               done.error(), undo->name));
  }
  const std::string outcome = done ? "Nothing differs." : done.error() + " Nothing was restored.";
  if (const auto deleted = delete_snapshot(volume, undo->name); !deleted)
    return explain(fmt::format("{} Snapshot {} is left over. {}", outcome, undo->name, deleted.error()));
  if (!done) return explain(outcome);
  return report;
}

}  // namespace voldfs::dht
