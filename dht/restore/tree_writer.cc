#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <optional>

#include "dht/components.h"
#include "dht/names/brick_sync.h"
#include "dht/restore/restore_job.h"

// Applies the plan of a restore to the live volume. Every step leaves a valid tree, in which another restore would find
// ordinary differences. An interrupted restore therefore needs no journal.
namespace voldfs::dht {
namespace {

class TreeWriter {
 public:
  TreeWriter(const RestoreJob& job, CreateObject create) : job_(job), create_(std::move(create)) {}

  // Removals come first, to free space.
  PathResult<void> write_all() {
    return run({&TreeWriter::add_marker, &TreeWriter::remove_extra, &TreeWriter::rewrite_files,
                &TreeWriter::add_missing, &TreeWriter::remove_marker, &TreeWriter::remove_deferred,
                &TreeWriter::finish_directories});
  }
  PathResult<void> write_names() {
    return run({&TreeWriter::remove_extra, &TreeWriter::add_missing, &TreeWriter::remove_deferred});
  }

 private:
  // An extra name that cannot be removed yet, because it refers to a counterpart or to a directory that contains one.
  struct DeferredRemoval {
    TreeName original{}, current{};
    // True if the entry has been renamed to a missing name, so that nothing is left to remove.
    bool is_used = false;
  };

  PathResult<void> run(std::initializer_list<PathResult<void> (TreeWriter::*)()> phases) {
    job_.steps.total = match_.extra.size() + match_.modified.size() + match_.missing.size();
    for (const auto phase : phases)
      if (auto done = (this->*phase)(); !done) return done;
    return {};
  }

  // Counts a successful step, or adds the path to the error of a failed one.
  PathResult<void> finish_step(Result<void> step, const PartialTree& tree, const TreeName& name) {
    if (step) step = job_.steps.advance();
    return step.map_error([&](Error error) { return PathError{error, tree.path_of(name)}; });
  }

  static std::string temporary_name() { return std::string(kTemporaryPrefix) + Id::random().hex(); }

  // Returns a name in a live directory that is within the path, and that the restore changes anyway.
  std::optional<TreeName> place_for_marker() const {
    for (const TreeName& name : match_.missing)
      if (auto place = match_.in_newer(name); place && !place->dir.is_none()) return place;
    for (const auto& [id, bytes] : job_.files.rewritten)
      if (const TreeName& name = newer_.names_of(counterparts_.at(id)).front(); !name.dir.is_none()) return name;
    return std::nullopt;
  }

  // On a volume with quotas, this creates an empty marker file that exists for as long as the usage may grow. If the
  // restore is interrupted, the next one finds the marker and skips the quota check.
  PathResult<void> add_marker() {
    const auto place = job_.volume.map()->quotas.limits.empty() ? std::nullopt : place_for_marker();
    if (!place) return {};
    const TreeName marker{place->dir, temporary_name()};
    const auto made = directory_to_change(marker.dir).and_then([&](const NodePtr& dir) {
      return job_.volume.mknod(dir, marker.name, S_IFREG, 0, kAsRoot);
    });
    if (made) marker_ = marker;
    // A restore that barely fits proceeds without the marker.
    if (made || made.error().code == ENOSPC || made.error().code == EDQUOT) return {};
    return finish_step(fail(made.error()), newer_, marker);
  }

  PathResult<void> remove_marker() {
    if (!marker_) return {};
    const auto removed = directory(marker_->dir).and_then([&](const NodePtr& dir) {
      return job_.volume.unlink(dir, marker_->name, kAsRoot);
    });
    return removed || removed.error().code == ENOENT ? PathResult<void>() : finish_step(removed, newer_, *marker_);
  }

  PathResult<void> remove_extra() {
    std::unordered_set<Id> dirs_with_deferred;
    for (auto name = match_.extra.rbegin(); name != match_.extra.rend(); ++name) {
      const SnapshotObject& object = newer_.at(*name);
      if (match_.matched.contains(object.id()) || dirs_with_deferred.contains(object.id())) {
        dirs_with_deferred.insert(name->dir);
        deferred_by_name_.emplace(*name, deferred_.size());
        deferred_by_id_.emplace(object.id(), deferred_.size());
        deferred_.push_back({*name, *name});
      } else if (auto done = finish_step(remove(*name, object), newer_, *name); !done) {
        return done;
      }
    }
    return {};
  }

  // Files that shrink are rewritten first, to free space for those that grow.
  PathResult<void> rewrite_files() {
    std::vector<Id> ids = match_.modified;
    std::stable_partition(ids.begin(), ids.end(), [&](const Id& id) {
      return older_.at(id).attr.blocks < newer_.at(counterparts_.at(id)).attr.blocks;
    });
    for (const Id& id : ids)
      if (auto done = finish_step(rewrite(older_.at(id)), older_, older_.names_of(id).front()); !done) return done;
    return {};
  }

  // Names are added from the top down, so that no directory is moved into itself.
  PathResult<void> add_missing() {
    for (const TreeName& name : match_.missing) {
      if (auto done = finish_step(add(name), older_, name); !done) return done;
      ++job_.report.names_restored;
    }
    return {};
  }

  PathResult<void> remove_deferred() {
    for (const DeferredRemoval& removal : deferred_) {
      const auto removed = removal.is_used ? Result<void>() : remove(removal.current, newer_.at(removal.original));
      if (auto done = finish_step(removed, newer_, removal.original); !done) return done;
    }
    return {};
  }

  // Sets the attributes of directories from the bottom up, so that users can enter a new directory only after
  // everything in it has the right permissions.
  PathResult<void> finish_directories() {
    for (const Id& id : match_.mtime_changed) unfinished_.insert(counterparts_.at(id));
    std::vector<TreeName> names = older_.top_down();
    std::erase_if(names,
                  [&](const TreeName& name) { return !unfinished_.contains(counterparts_.at(older_.at(name).id())); });
    job_.steps.total += names.size();
    for (auto name = names.rbegin(); name != names.rend(); ++name) {
      const SnapshotObject& object = older_.at(*name);
      const auto written =
          directory(counterparts_.at(object.id()))
              .and_then([&](const NodePtr& dir) { return job_.volume.getattr(dir, nullptr, kAsRoot); })
              .and_then([&](const Entry& live) { return overwrite_object(job_, object, live, nullptr); });
      if (auto done = finish_step(written, older_, *name); !done) return done;
    }
    return {};
  }

  Result<void> remove(const TreeName& name, const SnapshotObject& object) {
    const auto dir = directory_to_change(name.dir);
    if (!dir) return fail(dir.error());
    if (object.type == wire::ObjectType::kFile && !match_.matched.contains(object.id())) {
      const auto live = job_.volume.lookup(*dir, name.name, kAsRoot);
      if (!live) return fail(live.error());
      // Do not remove a file that was written after the newer snapshot, because no snapshot contains that data.
      if (live->attr.size != object.attr.size || !have_same_mtime(live->attr, object.attr)) return fail(ESTALE);
    }
    ++job_.report.names_removed;
    return object.is_directory() ? job_.volume.rmdir(*dir, name.name, kAsRoot, object.id())
                                 : job_.volume.unlink(*dir, name.name, kAsRoot, object.id());
  }

  Result<void> rewrite(const SnapshotObject& object) {
    const SnapshotObject& counterpart = newer_.at(counterparts_.at(object.id()));
    if (object.is_directory()) {
      unfinished_.insert(counterpart.id());
      return {};
    }
    const auto live = file(counterpart.id());
    if (!live) return fail(live.error());
    // Do not rewrite a file that was written after the newer snapshot, because the plan does not cover that change.
    if (live->attr.size != counterpart.attr.size || !have_same_mtime(live->attr, counterpart.attr)) return fail(ESTALE);
    if (object.type != wire::ObjectType::kFile) return overwrite_object(job_, object, *live, nullptr);
    const auto opened = job_.volume.open(live->node, O_RDWR, kAsRoot);
    if (!opened) return fail(opened.error());
    const auto written = job_.files.rewritten.contains(object.id()) ? rewrite_unnamed(object, *live, *opened)
                                                                    : overwrite_object(job_, object, *live, *opened);
    job_.volume.release(*opened, kAsRoot);
    return written;
  }

  // The file is unlinked while it contains a mixture of old and new data. After an interruption it is a deleted file,
  // which the next restore undeletes and finishes.
  Result<void> rewrite_unnamed(const SnapshotObject& object, const Entry& live, const OpenFilePtr& opened) {
    const std::vector<TreeName>& names = newer_.names_of(live.node->id());
    for (const TreeName& name : names) {
      const auto unlinked = directory_to_change(name.dir).and_then(
          [&](const NodePtr& dir) { return job_.volume.unlink(dir, name.name, kAsRoot, live.node->id()); });
      if (!unlinked) return unlinked;
    }
    if (auto written = overwrite_object(job_, object, live, opened); !written) return written;
    for (const TreeName& name : names) {
      const auto linked = directory(name.dir).and_then(
          [&](const NodePtr& dir) { return job_.volume.link(live.node, dir, name.name, kAsRoot); });
      if (!linked) return fail(linked.error());
    }
    return {};
  }

  Result<void> add(const TreeName& name) {
    const SnapshotObject& object = older_.at(name);
    const TreeName place{name.dir.is_none() ? Id{} : counterparts_.at(name.dir), name.name};
    if (const auto in_way = deferred_by_name_.find(place); in_way != deferred_by_name_.end())
      if (auto moved = move(deferred_[in_way->second], {place.dir, temporary_name()}); !moved) return moved;
    const auto dir = directory_to_change(place.dir);
    if (!dir) return fail(dir.error());
    const auto counterpart = counterparts_.find(object.id());
    if (counterpart == counterparts_.end())
      return create_(object, *dir, place.name).map([&](const NodePtr& made) {
        counterparts_.emplace(object.id(), made->id());
        note_place(made->id(), object, place);
        if (object.is_directory()) directories_.emplace(made->id(), made);
      });
    if (const auto removal = deferred_by_id_.extract(counterpart->second)) {
      deferred_[removal.mapped()].is_used = true;
      return move(deferred_[removal.mapped()], place);
    }
    const auto live = file(counterpart->second);
    if (!live) return fail(live.error());
    return job_.volume.link(live->node, *dir, place.name, kAsRoot).map([](const Entry&) {});
  }

  Result<void> move(DeferredRemoval& removal, const TreeName& to) {
    const SnapshotObject& object = newer_.at(removal.original);
    const auto from_dir = directory_to_change(removal.current.dir), to_dir = directory_to_change(to.dir);
    if (!from_dir || !to_dir) return fail(from_dir ? to_dir.error() : from_dir.error());
    const auto renamed =
        job_.volume.rename(*from_dir, removal.current.name, *to_dir, to.name, RENAME_NOREPLACE, kAsRoot, object.id());
    if (!renamed) return renamed;
    deferred_by_name_.erase(removal.current);
    removal.current = to;
    note_place(object.id(), object, to);
    return {};
  }

  void note_place(const Id& id, const SnapshotObject& like, const TreeName& place) {
    if (like.is_directory()) unfinished_.insert(id);
    else new_places_[id] = place;
  }

  Result<NodePtr> directory(const Id& id) {
    if (const auto known = directories_.find(id); known != directories_.end()) return known->second;
    auto dir = job_.live_directory(id);
    if (dir) directories_.emplace(id, *dir);
    return dir;
  }

  Result<NodePtr> directory_to_change(const Id& id) {
    unfinished_.insert(id);
    return directory(id);
  }

  TreeName place_of(const Id& id) const {
    if (const auto moved = new_places_.find(id); moved != new_places_.end()) return moved->second;
    if (newer_.find(id)) return newer_.names_of(id).front();
    const SnapshotObject& outside = job_.trees.outside.at(id);
    return {outside.dir, outside.name};
  }

  Result<Entry> file(const Id& id) {
    const TreeName place = place_of(id);
    const auto dir = directory(place.dir);
    if (!dir) return fail(dir.error());
    auto live = job_.volume.lookup(*dir, place.name, kAsRoot);
    if (live && live->node->id() != id) return fail(ESTALE);
    return live;
  }

  const RestoreJob& job_;
  const CreateObject create_;
  const TreeMatch& match_ = job_.match;
  const PartialTree &older_ = job_.trees.older, &newer_ = job_.trees.newer;
  // Also maps each object that has been recreated to its new id.
  std::unordered_map<Id, Id> counterparts_ = match_.counterparts;

  // All ids in the members below are those of live objects.
  std::optional<TreeName> marker_;
  // The deepest names come first. The next two maps contain indexes into this vector.
  std::vector<DeferredRemoval> deferred_;
  std::map<TreeName, size_t> deferred_by_name_;
  // Contains only the entries that have not been renamed to a missing name.
  std::multimap<Id, size_t> deferred_by_id_;
  // The current names of the files that the restore has created or renamed.
  std::unordered_map<Id, TreeName> new_places_;
  std::unordered_map<Id, NodePtr> directories_;
  // The directories whose attributes still have to be set.
  std::unordered_set<Id> unfinished_;
};

std::string describe_failed_step(const PathError& failure) {
  const int code = failure.error.code;
  if (code == ECANCELED) return "The restore was interrupted.";
  const std::string cause = code == ESTALE  ? "it was changed during the restore, or a snapshot was deleted"
                            : code == EPERM ? "it or its directory may be immutable or append-only; see lsattr(1)"
                                            : errno_message(failure.error);
  return fmt::format("Cannot restore {}: {}.", failure.path, cause);
}

}  // namespace

Explained<void> write_older_tree(const RestoreJob& job) {
  const auto recreate = [&](const SnapshotObject& object, const NodePtr& dir, const std::string& name) {
    return recreate_object(job, object, dir, name);
  };
  if (auto written = TreeWriter(job, recreate).write_all(); !written)
    return explain(describe_failed_step(written.error()));
  Components& parts = job.volume.components();
  if (auto synced = sync_bricks(parts.rpc, parts.topology.all_ordinals(), kAsRoot); !synced)
    return explain(fmt::format("Cannot sync the bricks: {}.", errno_message(synced.error())));
  return {};
}

PathResult<void> write_older_names(const RestoreJob& job, const CreateObject& create) {
  return TreeWriter(job, create).write_names();
}

}  // namespace voldfs::dht
