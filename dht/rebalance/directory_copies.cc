#include "dht/rebalance/directory_copies.h"

#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

using RecordsByBrick = std::map<SubvolumeId, Result<wire::DirRecord>>;

Result<DirectoryCopies> complete_one(TaskRun& run, const NodePtr& dir, const RecordsByBrick& records) {
  const Result<wire::DirRecord>& home = records.at(run.own);
  if (!home) return fail(is_gone(home.error()) ? ENOENT : home.error().code);
  if (!(home->role & wire::kRoleHome) || home->state != wire::DirState::kLive) return fail(ENOENT);
  dir->update_record(*home);
  DirectoryCopies copies{*home, {}, false};
  for (const auto& [brick, record] : records) {
    if (!record && !is_gone(record.error())) return fail(record.error());
    const uint8_t role = record ? record->role : 0;
    const bool lacks_member = home->set.has(brick) && !(role & (wire::kRoleHome | wire::kRoleMember));
    const bool lacks_backup = home->backup == brick && !(role & wire::kRoleBackup) && dir->id() != kRootId;
    Result<void> made;
    if (lacks_member) made = run.ns.directories.materialize(dir, brick, run.caller);
    else if (lacks_backup) made = run.ns.directories.make_backup(dir, run.caller);
    if (!made) return fail(made.error());
    copies.has_made_any |= lacks_member || lacks_backup;
    if (lacks_member || lacks_backup || (role & ~wire::kRoleSkeleton) != 0) copies.bricks.insert(brick);
  }
  return copies;
}

}  // namespace

std::set<SubvolumeId> all_bricks(const TaskRun& run) {
  const std::vector<SubvolumeId> ordinals = run.ns.topology.all_ordinals();
  return {ordinals.begin(), ordinals.end()};
}

Coordinator::Keys directory_keys(const TaskRun& run, std::span<const NodePtr> dirs) {
  Coordinator::Keys keys;
  for (const SubvolumeId brick : all_bricks(run))
    for (const NodePtr& dir : dirs) keys[brick].push_back({dir->id(), wire::HoldKind::kDirectory});
  return keys;
}

Result<std::vector<Result<DirectoryCopies>>> complete_copies(TaskRun& run, std::span<const NodePtr> dirs) {
  std::vector<RecordsByBrick> records(dirs.size());
  StepPlan plan;
  for (const SubvolumeId brick : all_bricks(run))
    for (size_t i = 0; i < dirs.size(); ++i)
      plan.add(brick, wire::Step::kRecordGet, {wire::bytes_of(dirs[i]->id())}, store_in(records[i][brick]));
  if (auto read = run.coordinator.run(plan); !read) return fail(read.error());
  std::vector<Result<DirectoryCopies>> copies;
  copies.reserve(dirs.size());
  for (size_t i = 0; i < dirs.size(); ++i) copies.push_back(complete_one(run, dirs[i], records[i]));
  return copies;
}

}  // namespace voldfs::dht
