// Finds the files and directories that would stop a restore.

#include <fmt/format.h>
#include <linux/fs.h>

#include <algorithm>
#include <chrono>
#include <thread>

#include "dht/restore/restore_job.h"

namespace voldfs::dht {
namespace {

// Mounts report a close to the brick with a short delay, so the check for writers is repeated.
constexpr int kWriterChecksMax = 10;
constexpr std::chrono::milliseconds kWriterPause{100};

constexpr uint32_t kProtectingFlags = FS_IMMUTABLE_FL | FS_APPEND_FL;

Explained<std::unordered_set<Id>> open_for_writing(const RestoreJob& job, const std::unordered_set<Id>& among) {
  std::unordered_set<Id> open;
  for (const SubvolumeId brick : job.pair.newer.bricks()) {
    const auto reply = job.send_step(brick, {.step = wire::SnapshotStep::kWriters});
    const auto ids = reply ? wire::parse_array<Id>(reply->data) : fail(reply.error());
    if (!ids) return job.brick_error(brick, ids.error());
    std::ranges::copy_if(*ids, std::inserter(open, open.end()), [&](const Id& id) { return among.contains(id); });
  }
  return open;
}

// Returns the live objects whose data, attributes, names or entries will change. The null id represents the parent
// directory of the restored path.
std::unordered_set<Id> objects_to_change(const RestoreJob& job) {
  const TreeMatch& match = job.match;
  std::unordered_set<Id> ids;
  for (const auto* list : {&match.modified, &match.mtime_changed})
    for (const Id& id : *list) ids.insert(match.counterparts.at(id));
  for (const auto& [id, bytes] : job.files.rewritten)
    for (const TreeName& name : job.trees.newer.names_of(match.counterparts.at(id))) ids.insert(name.dir);
  for (const TreeName& name : match.extra) ids.insert({name.dir, job.trees.newer.at(name).id()});
  for (const TreeName& name : match.missing) {
    if (const auto place = match.in_newer(name)) ids.insert(place->dir);
    if (const auto counterpart = match.counterparts.find(job.trees.older.at(name).id());
        counterpart != match.counterparts.end())
      ids.insert(counterpart->second);
  }
  return ids;
}

// Finds out whether objects are immutable or append-only. Snapshots do not store these flags, so the probe asks the
// live volume. Only one thread may use an instance.
class ProtectionProbe {
 public:
  explicit ProtectionProbe(const RestoreJob& job) : job_(job) {}

  Result<bool> is_protected(const Id& id) {
    // The attributes of the parent directory are not restored, so it may be append-only unless it loses an entry.
    if (id.is_none()) return has_flags(id, loses_top_name() ? kProtectingFlags : FS_IMMUTABLE_FL);
    const SnapshotObject* inside = job_.trees.newer.find(id);
    const SnapshotObject& object = inside ? *inside : job_.trees.outside.at(id);
    if (object.is_directory()) return has_flags(id, kProtectingFlags);
    return directory(object.dir)
        .and_then([&](const NodePtr& dir) { return job_.volume.lookup(dir, object.name, kAsRoot); })
        .map([](const Entry& live) { return (live.attr.flags & wire::kAttrProtected) != 0; });
  }

  std::string path_of(const Id& id) const {
    if (job_.trees.newer.find(id)) return job_.trees.newer.path_of(id);
    return id.is_none() ? "The parent directory of " + job_.report.preview.path : job_.trees.older.path_of(id);
  }

 private:
  bool loses_top_name() const { return job_.match.missing.empty() || !job_.match.extra.empty(); }

  Result<bool> has_flags(const Id& dir, uint32_t wanted) {
    const auto flags =
        directory(dir).and_then([&](const NodePtr& node) { return job_.volume.get_flags(node, kAsRoot); });
    if (!flags && (flags.error().code == ENOTTY || flags.error().code == EOPNOTSUPP)) return false;
    return flags.map([&](uint32_t set) { return (set & wanted) != 0; });
  }

  Result<NodePtr> directory(const Id& id) {
    if (const auto known = directories_.find(id); known != directories_.end()) return known->second;
    return job_.live_directory(id).map([&](const NodePtr& dir) { return directories_[id] = dir; });
  }

  const RestoreJob& job_;
  std::unordered_map<Id, NodePtr> directories_;
};

std::string is_or_are(size_t count) { return count == 1 ? "is" : fmt::format("and {} more are", count - 1); }

}  // namespace

Explained<void> check_no_writers(const RestoreJob& job) {
  std::unordered_set<Id> to_change;
  // A deleted file may still be open.
  for (const auto& [id, kept] : job.files.retained) to_change.insert(id);
  for (const Id& id : job.match.modified) to_change.insert(job.match.counterparts.at(id));
  for (const TreeName& name : job.match.extra) to_change.insert(job.trees.newer.at(name).id());
  auto open = open_for_writing(job, to_change);
  for (int checks = 1; checks < kWriterChecksMax && open && !open->empty(); ++checks) {
    std::this_thread::sleep_for(kWriterPause);
    open = open_for_writing(job, to_change);
  }
  if (!open) return explain(open.error());
  if (open->empty()) return {};
  const Id& first = *open->begin();
  return explain(fmt::format(
      "{} {} open for writing. Stop the programs that are writing, and try again. After a mount or a restore is "
      "killed, its files can count as open for 20 seconds.",
      job.trees.newer.find(first) ? job.trees.newer.path_of(first)
                                  : "The deleted file " + job.trees.older.path_of(first),
      is_or_are(open->size())));
}

Explained<void> check_not_protected(const RestoreJob& job) {
  ProtectionProbe probe(job);
  std::vector<std::string> paths;
  for (const Id& id : objects_to_change(job)) {
    const auto is_protected = probe.is_protected(id);
    if (!is_protected) {
      const int code = is_protected.error().code;
      return explain(fmt::format("{} cannot be examined: {}.", probe.path_of(id),
                                 code == ENOENT || code == ESTALE ? "it changed while the restore was being prepared"
                                                                  : errno_message(is_protected.error())));
    }
    if (*is_protected) paths.push_back(probe.path_of(id));
    if (auto advanced = job.steps.advance(0); !advanced) return explain(job.pair.describe(advanced.error()));
  }
  if (paths.empty()) return {};
  return explain(
      fmt::format("{} {} immutable or append-only. Clear these attributes with `chattr -ia`, or restore another path.",
                  std::ranges::min(paths), is_or_are(paths.size())));
}

}  // namespace voldfs::dht
