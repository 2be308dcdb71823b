// Compares the trees, and decides how each regular file gets its data back.

#include <algorithm>
#include <set>

#include "dht/components.h"
#include "dht/restore/restore_job.h"
#include "dht/snapshot/control.h"

namespace voldfs::dht {
namespace {

Result<void> find_rewritten_files(RestoreJob& job) {
  job.files.rewritten.clear();
  for (const Id& id : job.match.modified) {
    SnapshotObject before = job.trees.older.at(id), after = job.trees.newer.at(job.match.counterparts.at(id));
    if (before.type != wire::ObjectType::kFile) continue;
    const bool grows = before.attr.size > after.attr.size;
    before.attr.size = after.attr.size = std::min(before.attr.size, after.attr.size);
    const auto bytes = job.pair.differing_bytes(before, after, UINT64_MAX, job.steps);
    if (!bytes) return fail(bytes.error());
    if (grows || *bytes != 0) job.files.rewritten.emplace(id, *bytes);
  }
  return {};
}

Result<void> compare_trees(RestoreJob& job, Result<ChangedTrees> trees) {
  auto match = trees ? match_trees(job.pair, *trees, job.steps) : fail(trees.error());
  if (!match) return fail(match.error());
  job.trees = std::move(*trees), job.match = std::move(*match);
  return find_rewritten_files(job);
}

// All names of a file are unlinked while it is rewritten, but changes_of_volume() may find only one of them. If such a
// file has further hard links, this lists the whole volume instead.
Result<void> compare_volume(RestoreJob& job) {
  if (auto compared = compare_trees(job, changes_of_volume(job.pair, job.steps)); !compared) return compared;
  const auto lacks_names = [&](const auto& file) {
    return job.trees.newer.has_other_names(job.match.counterparts.at(file.first));
  };
  if (std::ranges::none_of(job.files.rewritten, lacks_names)) return {};
  const ComparedPath root{"/", "", {}, job.trees.older.at(kRootId), job.trees.newer.at(kRootId)};
  return compare_trees(job, changes_of_path(job.pair, root, job.steps));
}

// Relinking a rewritten file would place it on its brick again, which is wrong if that brick is being removed. Such a
// file is replaced by a copy instead.
void replace_files_on_leaving_bricks(RestoreJob& job) {
  TreeMatch& match = job.match;
  std::unordered_set<Id> replaced;
  for (const auto& [id, bytes] : job.files.rewritten)
    if (job.is_leaving(job.trees.newer.at(match.counterparts.at(id)).brick)) replaced.insert(id);
  if (replaced.empty()) return;
  const auto add_names = [](std::vector<TreeName>& list, const PartialTree& tree, const std::unordered_set<Id>& ids) {
    std::erase_if(list, [&](const TreeName& name) { return ids.contains(tree.at(name).id()); });
    for (const Id& id : ids) std::ranges::copy(tree.names_of(id), std::back_inserter(list));
  };
  std::unordered_set<Id> counterparts;
  for (const Id& id : replaced) {
    counterparts.insert(match.counterparts.at(id));
    match.matched.erase(match.counterparts.at(id));
    match.counterparts.erase(id);
    job.files.rewritten.erase(id);
  }
  std::erase_if(match.modified, [&](const Id& id) { return replaced.contains(id); });
  add_names(match.missing, job.trees.older, replaced);
  add_names(match.extra, job.trees.newer, counterparts);
}

// For an inode that no brick has described, assume that all kinds of records still have to be created.
FilePlan::RetainedFile guess_retained_file(SubvolumeId brick, const wire::Attr& attr) {
  return {brick, {.size = attr.size, .blocks = attr.blocks, .is_changed = 1, .is_renamed = 1}};
}

Result<void> ask_for_removed_files(RestoreJob& job, SubvolumeId brick, std::span<const Id> ids) {
  const auto reply = job.send_step(
      brick, {.step = wire::SnapshotStep::kFindRemoved, .snapshot = job.pair.older.snapshot().number}, as_bytes(ids));
  // A brick of release 0.4.0 does not know this step.
  if (!reply && reply.error().code == EINVAL) {
    for (const Id& id : ids)
      job.files.retained.try_emplace(id, guess_retained_file(brick, job.trees.older.at(id).attr));
    return {};
  }
  const auto inodes = reply ? wire::parse_array<wire::RemovedFile>(reply->data) : fail(reply.error());
  if (!inodes || inodes->size() != ids.size()) return fail(inodes ? Error(EPROTO) : inodes.error());
  for (size_t i = 0; i < ids.size(); ++i)
    if ((*inodes)[i].layer != 0) job.files.retained[ids[i]] = {brick, (*inodes)[i]};
  return {};
}

Explained<void> find_retained_files(RestoreJob& job) {
  std::map<SubvolumeId, std::vector<Id>> to_ask;
  for (const Id& id : job.files_without_counterpart()) {
    // The file still exists, and the restore itself will remove it before undeleting it.
    if (const SnapshotObject* live = job.trees.newer.find(id)) {
      if (!job.trees.newer.has_other_names(id) && !job.is_leaving(live->brick))
        job.files.retained.emplace(id, guess_retained_file(live->brick, live->attr));
    } else {
      for (const SubvolumeId brick : bricks_for_undelete(job, id)) to_ask[brick].push_back(id);
    }
  }
  for (const auto& [brick, ids] : to_ask) {
    for (std::span<const Id> rest = ids; !rest.empty();) {
      const auto page = rest.first(std::min<size_t>(rest.size(), wire::kRemovedFilesMax));
      rest = rest.subspan(page.size());
      if (auto asked = ask_for_removed_files(job, brick, page); !asked) return job.brick_error(brick, asked.error());
      if (auto advanced = job.steps.advance(0); !advanced) return explain(job.pair.describe(advanced.error()));
    }
  }
  return {};
}

// Returns an upper bound on the data that differs in a file that a rebalance has moved. The snapshot `last` contains
// the file as it was on its new brick. Files with the same size and mtime are assumed to be equal, because the result
// is used only to estimate disk space.
Result<uint64_t> bytes_changed_across_move(const RestoreJob& job, const SnapshotObject& file,
                                           const FilePlan::RetainedFile& removed, const SnapshotReader& last) {
  const auto found = stat_by_id(last, file.id(), {removed.brick});
  if (!found) return fail(found.error());
  if (!*found) return UINT64_MAX;
  const SnapshotObject moved{
      .type = file.type, .ref = (*found)->entry.object, .brick = removed.brick, .attr = (*found)->entry.attr};
  auto bytes = moved.attr.size == file.attr.size && have_same_mtime(moved.attr, file.attr)
                   ? 0
                   : SnapshotPair{job.pair.older, last}.differing_bytes(file, moved, UINT64_MAX, job.steps);
  if (!bytes) return bytes;
  const auto later = SnapshotPair{last, job.pair.newer}.changed_ranges(moved, file.id(), removed.brick,
                                                                       removed.inode.size, /*is_live=*/true);
  if (!later) return fail(later.error());
  for (const wire::Range& range : *later) *bytes += range.size;
  return bytes;
}

// No brick knows how a deleted file differs from the version that another brick stored before a rebalance. The
// difference is therefore computed through the last snapshot that contains the file.
Explained<void> compare_moved_files(RestoreJob& job) {
  const auto has_moved = [&](const auto& file) {
    return file.second.inode.layer != 0 && file.second.brick != job.trees.older.at(file.first).brick;
  };
  if (std::ranges::none_of(job.files.retained, has_moved)) return {};
  const auto found = list_snapshots(job.volume);
  if (!found) return explain(found.error());
  Components& parts = job.volume.components();
  const std::vector<Snapshot>& all = found->list.snapshots;
  for (auto& file : job.files.retained) {
    const auto after = std::ranges::upper_bound(all, file.second.inode.layer, {}, &Snapshot::number);
    if (!has_moved(file) || after == all.begin()) continue;
    const SnapshotReader last(parts.topology, parts.rpc, found->list, *std::prev(after));
    // If that snapshot cannot be read, the whole file counts as changed.
    file.second.differing_bytes =
        bytes_changed_across_move(job, job.trees.older.at(file.first), file.second, last).value_or(UINT64_MAX);
    if (auto advanced = job.steps.advance(0); !advanced) return explain(job.pair.describe(advanced.error()));
  }
  return {};
}

}  // namespace

std::vector<SubvolumeId> bricks_for_undelete(const RestoreJob& job, const Id& file) {
  std::set<SubvolumeId> bricks;
  if (const auto changed = job.pair.changed.find(file); changed != job.pair.changed.end())
    bricks.insert(changed->second.begin(), changed->second.end());
  if (const SnapshotObject* live = job.trees.newer.find(file)) bricks.insert(live->brick);
  std::erase_if(bricks, [&](SubvolumeId brick) { return job.is_leaving(brick); });
  return {bricks.begin(), bricks.end()};
}

Explained<void> plan_restore(RestoreJob& job, const std::optional<ComparedPath>& path) {
  const auto compared = path ? compare_trees(job, changes_of_path(job.pair, *path, job.steps)) : compare_volume(job);
  if (!compared) return explain(job.pair.describe(compared.error()));
  replace_files_on_leaving_bricks(job);
  return find_retained_files(job).and_then([&] { return compare_moved_files(job); });
}

}  // namespace voldfs::dht
