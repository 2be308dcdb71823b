#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "dht/restore/changed_trees.h"

// Builds the changed trees for a whole volume in two passes. The first pass adds all changed names. Any object that
// still has no name then has one that is the same in both snapshots, and the second pass finds that name. This applies
// to a file that was written, to a file that has gained or lost a hard link, and to the directories above all changed
// objects.
//
// A mirror reads both snapshots across a long link. Each stage therefore reads many items with
// SnapshotReader::for_all(), in const functions, and changes the trees only afterwards.
namespace voldfs::dht {
namespace {

// How many items a stage reads before it adds them to the trees.
constexpr size_t kItemsAtOnce = 2'048;

// Reads `items` in portions, and passes each item and its value to `take`.
template <class Item>
Result<void> read_and_take(const SnapshotReader& reader, const std::vector<Item>& items, const auto& read,
                           const auto& take) {
  for (size_t begin = 0; begin < items.size(); begin += kItemsAtOnce) {
    const auto some = std::span(items).subspan(begin, std::min(kItemsAtOnce, items.size() - begin));
    auto values = reader.read_all(some, read);
    if (!values) return fail(values.error());
    for (size_t i = 0; i < some.size(); ++i)
      if (Result<void> taken = take(some[i], std::move((*values)[i])); !taken) return taken;
  }
  return {};
}

class VolumeChanges {
 public:
  VolumeChanges(const SnapshotPair& pair, ProgressCounter& steps, OtherLinks other_links)
      : pair_(pair), steps_(steps), other_links_(other_links) {}

  Result<ChangedTrees> find() && {
    if (auto loaded = load_directories({kRootId}); !loaded) return fail(loaded.error());
    for (Side* side : {&older_, &newer_}) {
      if (side->directory(kRootId) == nullptr) return fail(EIO);
      side->tree.add({}, *side->directory(kRootId));
    }
    if (auto examined = examine_changed(); !examined) return fail(examined.error());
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
    // REQUIRES: load_directories() has loaded it.
    const SnapshotObject* directory(const Id& id) const {
      const MaybeObject& dir = directories.at(id);
      return dir ? &*dir : nullptr;
    }

    const SnapshotReader& reader;
    PartialTree tree;
    std::unordered_map<Id, MaybeObject> directories;
  };

  // Entries of one directory, in the older snapshot and in the newer one.
  using Children = std::array<std::vector<SnapshotObject>, 2>;

  struct FoundById {
    std::optional<StatById> object{};
    bool is_older = false;
  };

  // What is known about a file that is in only one tree although it has further hard links.
  struct OtherLink {
    TreeName hint{};
    // The file in the older and in the newer snapshot, if it needs no real name.
    MaybeObject before{}, after{};
  };

  const Side& side_at(size_t index) const { return index == 0 ? older_ : newer_; }

  Result<void> load_directories(const std::vector<Id>& ids) {
    std::vector<std::pair<Side*, Id>> missing;
    for (const Id& id : std::set(ids.begin(), ids.end()))
      if (!older_.directories.contains(id)) missing.insert(missing.end(), {{&older_, id}, {&newer_, id}});
    return read_and_take(
        pair_.older, missing,
        [](const auto& each) { return complete_or_none(each.first->reader.directory(each.second, kAsRoot)); },
        [this](const auto& each, MaybeObject dir) {
          each.first->directories.emplace(each.second, std::move(dir));
          return steps_.advance(0);
        });
  }

  Result<FoundById> find_by_id(const Id& id) const {
    const std::vector<SubvolumeId>& bricks = pair_.changed.at(id);
    const auto before = stat_by_id(pair_.older, id, bricks, pair_.newer.snapshot().number);
    if (!before || *before) return before.map([](const auto& found) { return FoundById{found, true}; });
    return stat_by_id(pair_.newer, id, bricks).map([](const auto& found) { return FoundById{found, false}; });
  }

  Result<void> examine_changed() {
    std::vector<Id> ids, directories;
    for (const auto& [id, bricks] : pair_.changed) ids.push_back(id);
    steps_.total += ids.size();
    const auto take = [&](const Id& id, const FoundById& found) {
      const std::optional<StatById>& object = found.object;
      if (object && object->entry.type == wire::ObjectType::kDirectory) {
        directories.push_back(id);
      } else if (object && found.is_older && object->entry.attr.nlink > 0) {
        // A link count of 0 means that the file was deleted, so all of its names are among the changed names.
        file_hints_[id] = {object->entry.parent, object->name};
        require_name(id);
      }
      return steps_.advance();
    };
    auto done = read_and_take(
        pair_.older, ids, [this](const Id& id) { return find_by_id(id); }, take);
    while (done && !directories.empty()) {
      done = examine_directories(std::move(directories));
      // A new directory may be located only on bricks that have no record of it, so it is found only through its name.
      directories = std::exchange(named_directories_, {});
      std::erase_if(directories, [this](const Id& id) { return older_.tree.find(id) && newer_.tree.find(id); });
    }
    return done;
  }

  Result<void> examine_directories(std::vector<Id> ids) {
    std::erase_if(ids, [this](const Id& id) { return !examined_.insert(id).second; });
    if (auto loaded = load_directories(ids); !loaded) return loaded;
    return read_and_take(
        pair_.older, ids, [this](const Id& id) { return changed_children(id); },
        [this](const Id& id, const Children& children) {
          if (older_.directory(id) != nullptr && newer_.directory(id) != nullptr) require_name(id);
          return add(children);
        });
  }

  Result<Children> changed_children(const Id& id) const {
    const SnapshotObject *before = older_.directory(id), *after = newer_.directory(id);
    if (before == nullptr || after == nullptr) return read_children(id, nullptr);
    return pair_.changed_names(*before, *after, steps_).and_then([&](const std::vector<std::string>& names) {
      return read_children(id, &names);
    });
  }

  // Looks up the names in both snapshots. If `names` is null, it lists the directory.
  Result<Children> read_children(const Id& id, const std::vector<std::string>* names) const {
    Children children;
    const auto read = pair_.older.for_all(children.size(), [&](size_t index) -> Result<void> {
      const Side& side = side_at(index);
      const SnapshotObject* const dir = side.directory(id);
      if (dir == nullptr) return {};
      const auto take = [&](const SnapshotObject& child) {
        children.at(index).push_back(child);
        return Result<void>();
      };
      return names != nullptr ? for_each_named(side.reader, *dir, *names, take)
                              : for_each_child(side.reader, *dir, steps_, take);
    });
    return read.map([&] { return std::move(children); });
  }

  // Adds those of the names that exist to the trees. A name may be a wrong or incomplete hint.
  Result<void> add_names(const std::vector<TreeName>& names) {
    std::map<Id, std::vector<std::string>> by_directory;
    for (const TreeName& name : names)
      if (!name.dir.is_none() && wire::check_name(name.name)) by_directory[name.dir].push_back(name.name);
    std::vector<Id> dirs;
    dirs.reserve(by_directory.size());
    for (const auto& [id, its_names] : by_directory) dirs.push_back(id);
    if (auto loaded = load_directories(dirs); !loaded) return loaded;
    return read_and_take(
        pair_.older, dirs, [&](const Id& id) { return read_children(id, &by_directory.at(id)); },
        [this](const Id& /*id*/, const Children& children) { return add(children); });
  }

  Result<void> add(const Children& children) {
    for (Side* side : {&older_, &newer_}) {
      for (const SnapshotObject& object : children.at(side == &older_ ? 0 : 1)) {
        side->tree.add({object.dir, object.name}, object);
        if (object.is_directory() && !examined_.contains(object.id())) named_directories_.push_back(object.id());
        require_name(object.dir);
        require_name(object.id());
      }
    }
    return steps_.advance(0);
  }

  void require_name(const Id& id) {
    if (ever_unnamed_.insert(id).second) unnamed_.push_back(id);
  }

  bool lacks_name(const Id& id) const {
    if (unlinked_.contains(id)) return false;
    const bool before = older_.tree.find(id) != nullptr, after = newer_.tree.find(id) != nullptr;
    return before == after ? !before : (before ? older_ : newer_).tree.has_other_names(id);
  }

  // Returns the probable directory and name of an object. Either may be missing or wrong.
  Result<TreeName> hint_for(const Id& id) const {
    if (const auto hint = file_hints_.find(id); hint != file_hints_.end()) return hint->second;
    const SnapshotObject* const dir = older_.directories.contains(id) ? older_.directory(id) : nullptr;
    if (dir == nullptr) return TreeName{};
    return stat_by_id(pair_.older, id, {dir->brick}).map([&](const std::optional<StatById>& found) {
      return TreeName{dir->record.parent, found ? found->name : ""};
    });
  }

  // The file's brick finds it in the other snapshot by its id.
  Result<OtherLink> follow_link(const Id& id) const {
    const SnapshotObject* const lost = older_.tree.find(id);
    const SnapshotObject* const known = lost != nullptr ? lost : newer_.tree.find(id);
    if (known == nullptr) return OtherLink{};
    SnapshotObject other = *known;
    auto answer = stat_by_id(pair_.older, id, {known->brick});
    if (const auto before = answer.value_or(std::nullopt); before && lost != nullptr) {
      // A brick of release 0.4.0 returns no handle.
      if (before->entry.object.handle.size == 0) return OtherLink{};
      other = {known->type, before->entry.object, known->brick};
      answer = stat_by_id(pair_.newer, id, {known->brick}, 0, other.ref.handle);
    }
    if (!answer) return fail(answer.error());
    const std::optional<StatById>& found = *answer;
    if (!found || found->entry.type != known->type) return OtherLink{};
    other.attr = found->entry.attr;
    const SnapshotObject before = lost != nullptr ? *known : other, after = lost != nullptr ? other : *known;
    const bool is_link_source =
        other_links_ == OtherLinks::kOneName || (other_links_ == OtherLinks::kOneNameIfLinked && lost == nullptr);
    const auto needs_name = is_link_source ? true : pair_.differ(before, after, steps_);
    if (!needs_name) return fail(needs_name.error());
    return *needs_name ? OtherLink{{found->entry.parent, found->name}} : OtherLink{{}, before, after};
  }

  // Tries the hints, and removes the objects that have a name afterwards from `ids`.
  Result<void> try_hints(std::vector<TreeName> hints, std::vector<Id>& ids) {
    std::erase_if(hints, [this](const TreeName& hint) { return older_.tree.find(hint) != nullptr; });
    return add_names(hints).map([&] { std::erase_if(ids, [this](const Id& id) { return !lacks_name(id); }); });
  }

  Result<void> follow_links(std::vector<Id>& ids) {
    std::vector<TreeName> hints;
    const auto take = [&](const Id& id, const OtherLink& link) {
      hints.push_back(link.hint);
      if (link.before && other_links_ == OtherLinks::kOneNameIfLinked) {
        unlinked_.insert(id);
      } else if (link.before && link.after) {
        const TreeName placeholder{kRootId, "/" + id.hex()};
        older_.tree.add(placeholder, *link.before);
        newer_.tree.add(placeholder, *link.after);
      }
      return steps_.advance(0);
    };
    const auto followed = read_and_take(
        pair_.older, ids, [this](const Id& id) { return follow_link(id); }, take);
    return followed.and_then([&] { return try_hints(std::move(hints), ids); });
  }

  // Finds a name for each object in unnamed_. It tries the hinted names first, then searches the hinted directories,
  // and finally the whole volume.
  Result<void> find_names() {
    std::unordered_map<Id, Id> hinted_directories;
    std::unordered_set<Id> sought;
    while (!unnamed_.empty()) {
      std::vector<Id> ids = std::exchange(unnamed_, {});
      std::erase_if(ids, [this](const Id& id) { return !lacks_name(id); });
      auto hints = pair_.older.read_all(ids, [this](const Id& id) { return hint_for(id); });
      if (!hints) return fail(hints.error());
      for (size_t i = 0; i < ids.size(); ++i) hinted_directories[ids[i]] = (*hints)[i].dir;
      if (auto tried = try_hints(std::move(*hints), ids).and_then([&] { return follow_links(ids); }); !tried)
        return tried;
      sought.insert(ids.begin(), ids.end());
    }
    std::erase_if(sought, [&](const Id& id) { return !lacks_name(id); });
    std::set<Id> hinted;
    for (const Id& id : sought) hinted.insert(hinted_directories.at(id));
    hinted.erase(Id{});
    for (const Id& dir : hinted)
      if (auto searched = search(dir, SearchDepth::kDirectory, sought); !searched) return searched;
    return search(kRootId, SearchDepth::kTree, sought);
  }

  Result<void> search(const Id& top, SearchDepth depth, std::unordered_set<Id>& sought) {
    const auto found = search_names(pair_.older, top, depth, older_.tree, sought, steps_);
    if (!found) return fail(found.error());
    std::vector<TreeName> names;
    for (const SnapshotObject& object : *found) names.push_back({object.dir, object.name});
    return add_names(names);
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
  // The files that have only lost links, and stay out of the newer tree.
  std::unordered_set<Id> unlinked_;
  std::vector<Id> unnamed_;
  // All ids that have ever been added to unnamed_.
  std::unordered_set<Id> ever_unnamed_;
};

}  // namespace

Result<ChangedTrees> changes_of_volume(const SnapshotPair& pair, ProgressCounter& steps, OtherLinks other_links) {
  return VolumeChanges(pair, steps, other_links).find();
}

}  // namespace voldfs::dht
