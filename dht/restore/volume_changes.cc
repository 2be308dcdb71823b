#include <set>
#include <utility>

#include "dht/restore/changed_trees.h"

// Builds the changed trees for a whole volume in two passes. The first pass adds all changed names. Any object that
// still has no name then has one that is the same in both snapshots, and the second pass finds that name. This applies
// to a file that was written, to a file that has gained or lost a hard link, and to the directories above all changed
// objects.
namespace voldfs::dht {
namespace {

class VolumeChanges {
 public:
  VolumeChanges(const SnapshotPair& pair, ProgressCounter& steps, OtherLinks other_links)
      : pair_(pair), steps_(steps), other_links_(other_links) {}

  Result<ChangedTrees> find() && {
    for (Side* side : {&older_, &newer_}) {
      const auto root = side->directory(kRootId);
      if (!root || !*root) return fail(root ? Error(EIO) : root.error());
      side->tree.add({}, **root);
    }
    steps_.total += pair_.changed.size();
    for (const auto& [id, bricks] : pair_.changed) {
      if (auto examined = examine(id, bricks); !examined) return fail(examined.error());
      if (auto advanced = steps_.advance(); !advanced) return fail(advanced.error());
    }
    if (auto examined = examine_unrecorded(); !examined) return fail(examined.error());
    while (!unnamed_.empty())
      if (auto named = find_names(); !named) return fail(named.error());
    older_.tree.prune();
    newer_.tree.prune();
    return ChangedTrees{std::move(older_.tree), std::move(newer_.tree)};
  }

 private:
  struct Side {
    explicit Side(const SnapshotReader& of) : reader(of) {}

    // Returns null if the snapshot does not contain the directory.
    Result<const SnapshotObject*> directory(const Id& id) {
      auto known = directories.find(id);
      if (known == directories.end()) {
        auto found = complete_or_none(reader.directory(id, kAsRoot));
        if (!found) return fail(found.error());
        known = directories.emplace(id, std::move(*found)).first;
      }
      const MaybeObject& dir = known->second;
      return dir ? &*dir : nullptr;
    }

    const SnapshotReader& reader;
    PartialTree tree;
    std::unordered_map<Id, MaybeObject> directories;
  };

  Result<void> examine(const Id& id, const std::vector<SubvolumeId>& bricks) {
    for (const Side* side : {&older_, &newer_}) {
      const auto answer = stat_by_id(side->reader, id, bricks, side == &older_ ? pair_.newer.snapshot().number : 0);
      if (!answer) return fail(answer.error());
      const std::optional<StatById>& found = *answer;
      if (!found) continue;
      if (found->entry.type == wire::ObjectType::kDirectory) return examine_directory(id);
      // A link count of 0 means that the file was deleted, so all of its names are among the changed names.
      if (side == &older_ && found->entry.attr.nlink > 0) {
        file_hints_[id] = {found->entry.parent, found->name};
        require_name(id);
      }
      break;
    }
    return {};
  }

  // A new directory may be located only on bricks that have no record of it, so it is found only through its name.
  Result<void> examine_unrecorded() {
    while (!named_directories_.empty()) {
      const Id id = named_directories_.back();
      named_directories_.pop_back();
      if (older_.tree.find(id) != nullptr && newer_.tree.find(id) != nullptr) continue;
      if (auto examined = examine_directory(id); !examined) return examined;
    }
    return {};
  }

  Result<void> examine_directory(const Id& id) {
    if (!examined_.insert(id).second) return {};
    const auto before = older_.directory(id), after = newer_.directory(id);
    if (!before || !after) return fail(before ? after.error() : before.error());
    if (*before && *after) {
      require_name(id);
      return pair_.changed_names(**before, **after, steps_).and_then([&](const auto& names) {
        return add_names(id, names);
      });
    }
    const SnapshotObject* only = *before ? *before : *after;
    if (!only) return {};
    Side& side = *before ? older_ : newer_;
    return for_each_child(side.reader, *only, steps_, [&](const SnapshotObject& child) {
      add(side, child);
      return Result<void>();
    });
  }

  // Looks up the names in both snapshots, and adds those that exist to the trees.
  Result<void> add_names(const Id& dir_id, const std::vector<std::string>& names) {
    for (Side* side : {&older_, &newer_}) {
      const auto dir = side->directory(dir_id);
      if (!dir) return fail(dir.error());
      if (!*dir) continue;
      const auto resolved = side->reader.resolve(**dir, names, kAsRoot);
      if (!resolved) return fail(resolved.error());
      for (const SnapshotName& name : *resolved) {
        const auto child = complete_or_none(side->reader.follow(**dir, name, kAsRoot));
        if (!child) return fail(child.error());
        if (const MaybeObject& object = *child) add(*side, *object);
      }
    }
    return steps_.advance(0);
  }

  void add(Side& side, const SnapshotObject& object) {
    side.tree.add({object.dir, object.name}, object);
    if (object.is_directory() && !examined_.contains(object.id())) named_directories_.push_back(object.id());
    require_name(object.dir);
    require_name(object.id());
  }

  void require_name(const Id& id) {
    if (ever_unnamed_.insert(id).second) unnamed_.push_back(id);
  }

  bool lacks_name(const Id& id) const {
    const bool before = older_.tree.find(id) != nullptr, after = newer_.tree.find(id) != nullptr;
    return before == after ? !before : (before ? older_ : newer_).tree.has_other_names(id);
  }

  // Returns the probable directory and name of an object. Either may be missing or wrong.
  Result<TreeName> hint_for(const Id& id) {
    if (const auto hint = file_hints_.find(id); hint != file_hints_.end()) return hint->second;
    if (!older_.directories.contains(id)) return TreeName{};
    const MaybeObject& dir = older_.directories.at(id);
    if (!dir) return TreeName{};
    const Id parent = dir->record.parent;
    return stat_by_id(pair_.older, id, {dir->brick}).map([&](const std::optional<StatById>& found) {
      return TreeName{parent, found ? found->name : ""};
    });
  }

  Result<void> try_hint(const TreeName& hint) {
    if (hint.dir.is_none() || !wire::check_name(hint.name) || older_.tree.find(hint) != nullptr) return {};
    return add_names(hint.dir, {hint.name});
  }

  // Handles a file that is in only one tree although it has further hard links. Its brick finds it in the other
  // snapshot by its id.
  Result<void> follow_link(const Id& id) {
    const SnapshotObject* const lost = older_.tree.find(id);
    const SnapshotObject* const known = lost != nullptr ? lost : newer_.tree.find(id);
    if (known == nullptr) return {};
    SnapshotObject other = *known;
    auto answer = stat_by_id(pair_.older, id, {known->brick});
    if (const auto before = answer.value_or(std::nullopt); before && lost != nullptr) {
      // A brick of release 0.4.0 returns no handle.
      if (before->entry.object.handle.size == 0) return {};
      other = {known->type, before->entry.object, known->brick};
      answer = stat_by_id(pair_.newer, id, {known->brick}, 0, other.ref.handle);
    }
    if (!answer) return fail(answer.error());
    const std::optional<StatById>& found = *answer;
    if (!found || found->entry.type != known->type) return {};
    other.attr = found->entry.attr;
    const SnapshotObject before = lost != nullptr ? *known : other, after = lost != nullptr ? other : *known;
    const auto needs_name = other_links_ == OtherLinks::kOneName ? true : pair_.differ(before, after, steps_);
    if (!needs_name) return fail(needs_name.error());
    if (*needs_name) return try_hint({found->entry.parent, found->name});
    const TreeName placeholder{kRootId, "/" + id.hex()};
    older_.tree.add(placeholder, before);
    newer_.tree.add(placeholder, after);
    return {};
  }

  // Finds a name for each object in unnamed_. It tries the hinted names first, then searches the hinted directories,
  // and finally the whole volume.
  Result<void> find_names() {
    std::unordered_set<Id> sought;
    std::set<Id> hinted;
    while (!unnamed_.empty()) {
      const Id id = unnamed_.back();
      unnamed_.pop_back();
      if (!lacks_name(id)) continue;
      const auto hint = hint_for(id);
      if (!hint) return fail(hint.error());
      auto tried = try_hint(*hint);
      if (tried && lacks_name(id)) tried = follow_link(id);
      if (!tried) return tried;
      if (!lacks_name(id)) continue;
      sought.insert(id);
      if (!hint->dir.is_none()) hinted.insert(hint->dir);
    }
    std::erase_if(sought, [&](const Id& id) { return !lacks_name(id); });
    for (const Id& dir : hinted)
      if (auto searched = search(dir, SearchDepth::kDirectory, sought); !searched) return searched;
    return search(kRootId, SearchDepth::kTree, sought);
  }

  Result<void> search(const Id& top, SearchDepth depth, std::unordered_set<Id>& sought) {
    const auto found = search_names(pair_.older, top, depth, older_.tree, sought, steps_);
    if (!found) return fail(found.error());
    for (const SnapshotObject& object : *found)
      if (auto added = add_names(object.dir, {object.name}); !added) return added;
    return {};
  }

  const SnapshotPair& pair_;
  ProgressCounter& steps_;
  const OtherLinks other_links_;
  Side older_{pair_.older}, newer_{pair_.newer};
  std::unordered_map<Id, TreeName> file_hints_;
  // The directories that had not been examined yet when they were added to a tree.
  std::vector<Id> named_directories_;
  // The directories that have been examined.
  std::unordered_set<Id> examined_;
  std::vector<Id> unnamed_;
  // All ids that have ever been added to unnamed_.
  std::unordered_set<Id> ever_unnamed_;
};

}  // namespace

Result<ChangedTrees> changes_of_volume(const SnapshotPair& pair, ProgressCounter& steps, OtherLinks other_links) {
  return VolumeChanges(pair, steps, other_links).find();
}

}  // namespace voldfs::dht
