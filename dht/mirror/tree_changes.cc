#include "dht/mirror/tree_changes.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>

#include "dht/mirror/object_copy.h"

namespace voldfs::dht {
namespace {

// Maps the source's id of an object to the object that has its path in the mirror.
using LiveObjects = std::unordered_map<Id, Entry>;

// Looks up the objects of `tree` in the mirror, by their paths and one level at a time.
PathResult<LiveObjects> find_live_objects(const Transfer& transfer, const PartialTree& tree, bool only_directories) {
  Volume& volume = transfer.options.volume;
  LiveObjects live;
  live[kRootId].node = volume.root();
  std::vector<TreeName> names = tree.top_down();
  std::erase_if(names, [&](const TreeName& name) {
    return name.dir.is_none() || (only_directories && !tree.at(name).is_directory());
  });
  for (auto begin = names.begin(); begin != names.end();) {
    const auto end = std::find_if(begin, names.end(), [&](const TreeName& name) { return !live.contains(name.dir); });
    const std::span level(begin, end);
    const auto found = transfer.options.goal.read_all(
        level, [&](const TreeName& name) { return find_live(volume, live.at(name.dir).node, name.name); });
    if (!found || level.empty())
      return tl::unexpected(PathError{found ? Error(kNotAsBase) : found.error(), tree.path_of(*begin)});
    for (const MaybeEntry& entry : *found) {
      const SnapshotObject& object = tree.at(*begin);
      if (!entry || entry->lost || entry->node->type() != object.type ||
          live.emplace(object.id(), *entry).first->second.node != entry->node)
        return tl::unexpected(PathError{Error(kNotAsBase), tree.path_of(*begin)});
      ++begin;
    }
  }
  return live;
}

// Replaces the source's ids in the job's newer tree, which is the base, with those of the mirror.
void translate_base(RestoreJob& job, const LiveObjects& live) {
  const auto own_id = [&](const Id& id) { return id.is_none() ? id : live.at(id).node->id(); };
  PartialTree tree;
  for (const TreeName& name : job.trees.newer.top_down()) {
    const SnapshotObject& object = job.trees.newer.at(name);
    tree.add({own_id(name.dir), name.name},
             {.type = object.type, .ref = {own_id(object.id()), {}}, .attr = live.at(object.id()).attr});
  }
  job.trees.newer = std::move(tree);
  job.match.matched.clear();
  for (auto& [id, counterpart] : job.match.counterparts) job.match.matched.insert(counterpart = own_id(counterpart));
  for (TreeName& name : job.match.extra) name.dir = own_id(name.dir);
}

// Sets the attributes of a directory whose names are complete.
class DirectoryClosing final : public CopyTask {
 public:
  DirectoryClosing(Transfer& transfer, std::string path, const SnapshotObject& source, NodePtr live, std::string key)
      : CopyTask(std::move(path)), transfer_(transfer), source_(source), live_(std::move(live)), key_(std::move(key)) {}

  Kind kind() const override { return Kind::kClosing; }
  std::optional<Cursor> cursor() const override { return Cursor{key_}; }
  Result<void> run(CopyTasks& /*added*/) override {
    set_done();
    return transfer_.options.volume.getattr(live_, nullptr, kAsRoot).and_then([&](const Entry& live) {
      return copy_attributes(transfer_, source_, live, /*is_stale=*/false);
    });
  }

 private:
  Transfer& transfer_;
  const SnapshotObject& source_;
  const NodePtr live_;
  const std::string key_;
};

// Adds a task for each changed object. The files come first, because creating one changes the time of its directory.
// The order does not depend on which of a file's names the trees have, which may differ after a restart.
class ChangeList final : public CopyTask {
 public:
  ChangeList(Transfer& transfer, const ChangedTrees& trees, LiveObjects directories, Cursor start)
      : CopyTask("/"),
        transfer_(transfer),
        trees_(trees),
        directories_(std::move(directories)),
        start_(std::move(start)) {
    for (const TreeName& name : trees_.newer.top_down()) {
      const SnapshotObject& object = trees_.newer.at(name);
      const bool may_differ = object.is_directory() || trees_.older.find(object.id()) == nullptr ||
                              transfer_.options.changes->changed.contains(object.id());
      if (may_differ && key_of(object) >= start_.key && objects_.emplace(key_of(object), &object).second)
        bytes_left_ += new_bytes_of(object);
    }
  }

  Kind kind() const override { return Kind::kListing; }
  uint64_t bytes_left() const override { return bytes_left_; }
  std::optional<Cursor> cursor() const override {
    return objects_.empty() || objects_.begin()->first == start_.key ? std::nullopt
                                                                     : std::optional(Cursor{objects_.begin()->first});
  }

  Result<void> run(CopyTasks& added) override {
    while (!objects_.empty() && added.size() < kTasksPerListing) {
      const auto next = objects_.extract(objects_.begin());
      bytes_left_ -= new_bytes_of(*next.mapped());
      added.push_back(task_for(*next.mapped(), next.key()));
    }
    if (objects_.empty()) set_done();
    return {};
  }

 private:
  static std::string key_of(const SnapshotObject& object) {
    return (object.is_directory() ? "2" : "1") + object.id().hex();
  }

  uint64_t new_bytes_of(const SnapshotObject& object) const {
    const bool is_new_file = object.type == wire::ObjectType::kFile && trees_.older.find(object.id()) == nullptr;
    return is_new_file ? std::min(object.attr.size / S_BLKSIZE, object.attr.blocks) * S_BLKSIZE : 0;
  }

  std::unique_ptr<CopyTask> task_for(const SnapshotObject& object, const std::string& key) const {
    std::string path = trees_.newer.path_of(object.id());
    if (object.is_directory())
      return std::make_unique<DirectoryClosing>(transfer_, std::move(path), object, directories_.at(object.id()).node,
                                                key);
    const TreeName& name = trees_.newer.names_of(object.id()).front();
    ObjectCopy::Subject subject{
        .source = object, .dir = directories_.at(name.dir).node, .start = {key, key == start_.key ? start_.offset : 0}};
    subject.source.dir = name.dir, subject.source.name = name.name;
    if (const SnapshotObject* const base = trees_.older.find(object.id())) subject.base = *base;
    return std::make_unique<ObjectCopy>(transfer_, std::move(path), std::move(subject));
  }

  Transfer& transfer_;
  const ChangedTrees& trees_;
  const LiveObjects directories_;
  const Cursor start_;
  std::map<std::string, const SnapshotObject*> objects_;
  uint64_t bytes_left_ = 0;
};

}  // namespace

bool are_consistent(const ChangedTrees& trees) {
  if (trees.older.has_ambiguous_id(trees.newer)) return false;
  return std::ranges::all_of(std::array{&trees.older, &trees.newer}, [](const PartialTree* tree) {
    return std::ranges::all_of(tree->top_down(), [&](const TreeName& name) {
      return name == TreeName() || (!name.dir.is_none() && wire::check_name(name.name) && check_object(tree->at(name)));
    });
  });
}

// This is a restore whose "older" snapshot is the goal, and whose "newer" one is the base.
PathResult<void> write_changed_names(Transfer& transfer, const ChangedTrees& trees) {
  ProgressCounter steps{[](const ProgressCounter&) { return true; }};
  RestoreReport report;
  RestoreJob job{transfer.options.volume, *transfer.options.changes, steps, report, {trees.newer, trees.older}};
  auto match = match_names(job.trees, steps);
  if (!match) return tl::unexpected(PathError{Error(kNotAsBase), "/"});
  job.match = std::move(*match);
  // A new file with one name is created together with its data, which is faster and runs in parallel.
  std::erase_if(job.match.missing, [&](const TreeName& name) {
    const SnapshotObject& object = job.trees.older.at(name);
    return !object.is_directory() && !job.match.counterparts.contains(object.id()) &&
           job.trees.older.names_of(object.id()).size() == 1;
  });
  if (job.match.missing.empty() && job.match.extra.empty()) return {};

  const auto live = find_live_objects(transfer, trees.older, /*only_directories=*/false);
  if (!live) return tl::unexpected(live.error());
  // Two files of the base that are one file in the mirror would get each other's changes.
  std::unordered_set<Id> own_ids;
  for (const auto& [id, entry] : *live)
    if (!own_ids.insert(entry.node->id()).second)
      return tl::unexpected(PathError{Error(kNotAsBase), trees.older.path_of(id)});
  translate_base(job, *live);
  const auto create = [&](const SnapshotObject& object, const NodePtr& dir, const std::string& name) {
    return create_empty(transfer, object, dir, name).map([](const Entry& made) { return made.node; });
  };
  return write_older_names(job, create).map_error([](PathError failure) {
    // These would recur in every round. A walk copes with unexpected names, and moves nothing across a quota's border.
    const int code = failure.error.code;
    if (code == ENOTEMPTY || code == EEXIST || code == EXDEV) failure.error = Error(kNotAsBase);
    return failure;
  });
}

PathResult<void> write_changed_objects(Transfer& transfer, const ChangedTrees& trees, const Cursor& start) {
  auto directories = find_live_objects(transfer, trees.newer, /*only_directories=*/true);
  if (!directories) return tl::unexpected(directories.error());
  return transfer.run(std::make_unique<ChangeList>(transfer, trees, std::move(*directories), start));
}

}  // namespace voldfs::dht
