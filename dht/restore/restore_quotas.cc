// Checks a restore against the quotas, and finds the quotas that it removes or must set again (docs/design/quotas.md).

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>

#include "brick/wire/message.h"
#include "brick/wire/quota.h"
#include "dht/components.h"
#include "dht/restore/restore_job.h"

namespace voldfs::dht {
namespace {

using wire::QuotaUsage;

// The live directories whose quotas apply to an object, starting with the outermost. The null id represents all quotas
// above the restored path.
using QuotaChain = std::vector<Id>;

QuotaUsage quota_usage_of(const SnapshotObject& object, bool counts_holes) {
  constexpr uint64_t kHoleUnit = uint64_t{1} << 20;
  if (object.is_directory()) return QuotaUsage::of_directories(1);
  const uint64_t size = object.type == wire::ObjectType::kFile ? object.attr.size : 0;
  const uint64_t holes = counts_holes ? 0 : size - std::min(size, object.attr.blocks * S_BLKSIZE);
  return QuotaUsage::of_file(size - holes / kHoleUnit * kHoleUnit);
}

// Returns the files that only gain another hard link, and that all quotas above the path already count.
Result<std::unordered_set<Id>> files_already_counted(const RestoreJob& job, const QuotaTable& table) {
  if (job.trees.outside.empty()) return {};
  std::unordered_set<Id> limited, counted;
  for (const Quota& quota : table.limits) limited.insert(quota.directory);
  std::unordered_map<Id, Id> parents;
  // Walks up from `dir`, and returns the first directory for which `is_wanted` is true, or else the root.
  const auto climb = [&](Id dir, const auto& is_wanted) -> Result<Id> {
    for (size_t depth = 0; dir != kRootId && !is_wanted(dir); dir = parents.at(dir)) {
      if (depth++ > parents.size()) return fail(ELOOP);
      if (parents.contains(dir)) continue;
      const auto found = job.pair.newer.directory(dir, kAsRoot);
      if (!found) return fail(found.error());
      parents.emplace(dir, found->record.parent);
    }
    return dir;
  };
  const auto innermost = climb(job.trees.parent_dir, [&](const Id& dir) { return limited.contains(dir); });
  if (!innermost) return fail(innermost.error());
  for (const auto& [id, file] : job.trees.outside) {
    const auto reached = climb(file.dir, [&](const Id& dir) { return dir == *innermost; });
    if (!reached) return fail(reached.error());
    if (*reached == *innermost) counted.insert(id);
  }
  return counted;
}

// Computes how much the usage of each quota will grow. Objects that are in neither tree are unchanged, so they do not
// affect the result. Only one thread may use an instance.
class QuotaGrowth {
 public:
  QuotaGrowth(const RestoreJob& job, const QuotaTable& table, std::unordered_set<Id> already_counted)
      : job_(job), counts_holes_(!table.nests), already_counted_(std::move(already_counted)) {
    for (const Quota& quota : table.limits) limited_.insert(quota.directory);
  }

  std::unordered_map<Id, QuotaUsage> find() && {
    const auto before = count(job_.trees.newer, /*is_older=*/false), after = count(job_.trees.older, /*is_older=*/true);
    // The trees for a whole volume do not include the contents of a moved directory, so the growth of a quota that the
    // directory leaves is unknown and is not checked. The directory crosses the boundary as it would with mv(1).
    for (const auto& [id, counterpart] : job_.match.counterparts) {
      if (!job_.trees.is_whole_volume() || !after.contains(id)) continue;
      const QuotaChain &from = before.at(counterpart), &to = after.at(id);
      for (const Id& quota : from)
        if (std::ranges::count(to, quota) == 0) growth_.erase(quota);
    }
    return std::move(growth_);
  }

 private:
  // Adds the usage of the older tree to growth_, or subtracts that of the newer tree. Returns the quota chain of each
  // directory.
  std::unordered_map<Id, QuotaChain> count(const PartialTree& tree, bool is_older) {
    std::unordered_map<Id, QuotaChain> chains{{Id{}, {Id{}}}};
    std::unordered_set<Id> counted;
    for (const TreeName& name : tree.top_down()) {
      const SnapshotObject& object = tree.at(name);
      if (!counted.insert(object.id()).second) continue;
      QuotaChain chain = chains.at(name.dir);
      const QuotaUsage usage = quota_usage_of(object, counts_holes_);
      for (const Id& quota : chain) {
        if (!quota.is_none() || !already_counted_.contains(object.id()))
          growth_[quota] += is_older ? usage : QuotaUsage() - usage;
      }
      if (!object.is_directory()) continue;
      const auto counterpart = job_.match.counterparts.find(object.id());
      const Id live = !is_older                                      ? object.id()
                      : counterpart != job_.match.counterparts.end() ? counterpart->second
                                                                     : Id{};
      if (limited_.contains(live)) chain.push_back(live);
      chains.emplace(object.id(), std::move(chain));
    }
    return chains;
  }

  const RestoreJob& job_;
  const bool counts_holes_;
  // The result of files_already_counted().
  const std::unordered_set<Id> already_counted_;
  std::unordered_set<Id> limited_;
  std::unordered_map<Id, QuotaUsage> growth_;
};

Explained<void> check_quota_growth(const RestoreJob& job, const Id& quota, const QuotaUsage& growth) {
  const auto blocks = static_cast<int64_t>(growth.blocks), objects = static_cast<int64_t>(growth.objects());
  if ((blocks <= 0 && objects <= 0) || (quota.is_none() && job.trees.is_whole_volume())) return {};
  const auto dir = job.live_directory(quota);
  if (!dir) return explain(job.pair.describe(dir.error()));
  const SubvolumeId home = (*dir)->record().home;
  const wire::QuotaBody body{.query = wire::QuotaQuery::kSpace, .id = (*dir)->id()};
  const auto reply = job.volume.components().rpc.call(home, wire::Request(wire::Op::kQuota, body), kAsRoot);
  const auto space = reply ? reply->body<wire::QuotaSpace>() : fail(reply.error());
  if (!space) return job.brick_error(home, space.error());

  // A quota within the path is checked only against its own limit, because the restore may free space elsewhere in an
  // enclosing quota.
  const auto excess = [&](int64_t more, uint64_t limit, uint64_t used, uint64_t available) -> uint64_t {
    if (!quota.is_none()) available = limit == 0 ? UINT64_MAX : limit - std::min(limit, used);
    return more > 0 && static_cast<uint64_t>(more) > available ? more - available : 0;
  };
  const uint64_t excess_blocks = excess(blocks, space->blocks, space->blocks_used, space->blocks_available);
  const uint64_t excess_objects = excess(objects, space->objects, space->objects_used, space->objects_available);
  if (excess_blocks == 0 && excess_objects == 0) return {};
  return explain(fmt::format("The restore would exceed {} by {}. Raise the limit, or restore a smaller directory.",
                             quota.is_none() ? "the quota of a directory above " + job.report.preview.path
                                             : "the quota of " + job.trees.newer.path_of(quota),
                             excess_blocks != 0 ? fmt::format("{} KiB", excess_blocks * (wire::kQuotaBlock >> 10))
                                                : fmt::format("{} files and directories", excess_objects)));
}

// The interrupted restore has passed the quota check, and this one must finish its work. A second check could refuse
// that, because the usage may have been above the limit from the start, or a moved directory may have brought in more
// than the limit allows.
bool follows_interrupted_restore(const RestoreJob& job) {
  return std::ranges::any_of(job.match.extra,
                             [](const TreeName& name) { return name.name.starts_with(kTemporaryPrefix); });
}

// Returns the quota limits that the brick has saved with the directory's attributes, if there are any.
Result<std::optional<Quota>> recorded_quota(const SnapshotReader& reader, const SnapshotObject& dir) {
  if (dir.attr.flags & wire::kAttrNoXattrs) return std::nullopt;
  const auto reply = reader.ask(dir.brick, {.query = wire::SnapshotQuery::kStat, .object = dir.ref}, {}, kAsRoot);
  const auto xattrs = reply ? wire::parse_xattrs(reply->data) : fail(reply.error());
  if (!xattrs) return fail(xattrs.error());
  for (wire::XattrView each : *xattrs) {
    if (each.name != wire::kXattrQuotaLimits) continue;
    const auto limits = wire::take_value<wire::QuotaLimits>(each.value);
    if (!limits) return fail(limits.error());
    return Quota{.directory = dir.id(),
                 .bytes = {limits->bytes, limits->bytes_soft_percent},
                 .objects = {limits->objects, limits->objects_soft_percent}};
  }
  return std::nullopt;
}

}  // namespace

Explained<void> check_restore_quotas(const RestoreJob& job) {
  const auto map = job.volume.map();
  if (map->quotas.limits.empty() || follows_interrupted_restore(job)) return {};
  auto counted = files_already_counted(job, map->quotas);
  if (!counted) return explain(job.pair.describe(counted.error()));
  for (const auto& [quota, growth] : QuotaGrowth(job, map->quotas, std::move(*counted)).find())
    if (auto fits = check_quota_growth(job, quota, growth); !fits) return fits;
  return {};
}

Result<void> report_quota_changes(const RestoreJob& job) {
  const auto map = job.volume.map();
  if (!map->quotas.enabled) return {};
  std::unordered_map<Id, Quota> present;
  for (const Quota& quota : map->quotas.limits) {
    present.emplace(quota.directory, quota);
    if (job.trees.newer.find(quota.directory) && !job.match.matched.contains(quota.directory))
      job.report.ended_quotas.push_back(job.trees.newer.path_of(quota.directory));
  }
  for (const TreeName& name : job.trees.older.top_down()) {
    const SnapshotObject& dir = job.trees.older.at(name);
    const auto counterpart = job.match.counterparts.find(dir.id());
    if (!dir.is_directory() || (counterpart != job.match.counterparts.end() && counterpart->second == dir.id()))
      continue;
    const auto found = present.contains(dir.id()) ? present.at(dir.id()) : recorded_quota(job.pair.older, dir);
    if (!found) return fail(found.error());
    Quota missing = found->value_or(Quota());
    // An earlier run may have set only one of the two limits.
    if (const auto set =
            counterpart != job.match.counterparts.end() ? present.find(counterpart->second) : present.end();
        set != present.end()) {
      if (set->second.bytes.hard != 0) missing.bytes = {};
      if (set->second.objects.hard != 0) missing.objects = {};
    }
    if (missing.bytes.hard != 0 || missing.objects.hard != 0)
      job.report.missing_quotas.push_back({job.trees.older.path_of(name), missing.bytes, missing.objects});
  }
  return {};
}

}  // namespace voldfs::dht
