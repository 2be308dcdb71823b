#include "dht/mirror/tree_walk.h"

#include <algorithm>
#include <map>

#include "dht/mirror/object_copy.h"

namespace voldfs::dht {
namespace {

// The source could present a directory that contains itself.
constexpr size_t kWalkPathBytesMax = 16 << 10;

// The key that comes after every path, because no name is as long.
std::string key_of_end() { return "/" + std::string(wire::kNameMax + 1, '\xff'); }

std::string child_path(const std::string& dir, const std::string& name) { return (dir == "/" ? "" : dir) + "/" + name; }

// Brings the names in one directory up to date, adds a task for each, and finally sets the directory's attributes.
class DirectoryWalk final : public CopyTask {
 public:
  struct Subject {
    SnapshotObject source{};
    // The directory that had this path in the base.
    MaybeObject base{};
    // It is null for the root.
    NodePtr parent{};
    bool may_exist = true;
    // Where to continue. The key is a path below this directory, which starts with a slash, or is empty.
    Cursor start{};
  };

  DirectoryWalk(Transfer& transfer, WalkLinks& links, std::string path, Subject subject)
      : CopyTask(std::move(path)), transfer_(transfer), links_(links), subject_(std::move(subject)) {
    const std::string& key = subject_.start.key;
    const size_t end = std::min(key.find('/', 1), key.size());
    if (!key.empty()) first_name_ = key.substr(1, end - 1), below_first_ = key.substr(end);
  }

  Kind kind() const override { return is_listed() ? Kind::kClosing : Kind::kListing; }
  std::optional<Cursor> cursor() const override {
    return live_ || !first_name_.empty() || !subject_.parent ? std::nullopt : std::optional(Cursor{path()});
  }

  Result<void> run(CopyTasks& added) override {
    if (is_listed()) return close();
    if (auto opened = live_ ? Result<void>() : open(); !opened || is_done()) return opened;
    if (auto listed = next_ < page_.names.size() ? Result<void>() : list_next_page(); !listed) return listed;
    return add_tasks(added);
  }

 private:
  using Objects = std::map<std::string, SnapshotObject>;

  Volume& volume() const { return transfer_.options.volume; }
  const SnapshotReader& goal() const { return transfer_.options.goal; }
  bool is_listed() const { return has_page_ && page_.next.empty() && next_ == page_.names.size(); }

  Result<void> open() {
    if (!subject_.parent) {
      live_ = volume().root();
      return {};
    }
    if (path().size() > kWalkPathBytesMax) return fail(ENAMETOOLONG);
    const std::string& name = subject_.source.name;
    const auto found = check_object(subject_.source).and_then([&] {
      return subject_.may_exist ? find_live(volume(), subject_.parent, name) : MaybeEntry();
    });
    if (!found) return fail(found.error());
    const MaybeEntry& live = *found;
    if (live && live->node->is_directory()) {
      live_ = live->node;
      return {};
    }
    if (transfer_.options.only_removes) {
      set_done();
      return {};
    }
    is_new_ = true;
    return transfer_.may_change()
        .and_then([&] { return live ? volume().unlink(subject_.parent, name, kAsRoot) : Result<void>(); })
        .and_then([&] { return create_empty(transfer_, subject_.source, subject_.parent, name); })
        .map([&](const Entry& made) { live_ = made.node; });
  }

  // The root is closed by walk_tree(), after the table of links has left it.
  Result<void> close() {
    set_done();
    if (!subject_.parent || transfer_.options.only_removes) return {};
    return volume().getattr(live_, nullptr, kAsRoot).and_then([&](const Entry& live) {
      return copy_attributes(transfer_, subject_.source, live, /*is_stale=*/false);
    });
  }

  Result<void> remove_all(const std::vector<std::string>& names) {
    return goal().for_all(names.size(), [&](size_t index) {
      if (!transfer_.options.is_verification) return remove_live(volume(), goal(), live_, names[index]);
      transfer_.note_difference(child_path(path(), names[index]));
      return Result<void>();
    });
  }

  // Reads a page of the source's names, and removes the live names in its range that it does not have.
  Result<void> list_next_page() {
    const std::string after = page_.next;
    auto page = from_source(goal().candidates(subject_.source, after, kAsRoot));
    if (!page) return fail(page.error());
    page_ = std::move(*page), has_page_ = true;
    const std::vector<std::string>& names = page_.names;
    next_ = std::ranges::lower_bound(names, first_name_) - names.begin();
    exists_.assign(names.size(), false);
    if (is_new_) return {};
    return for_each_live_name(volume(), live_, [&](const std::vector<std::string>& live_names) {
      std::vector<std::string> extra;
      for (const std::string& name : live_names) {
        const auto found = std::ranges::lower_bound(names, name);
        const bool is_in_range = name > after && (page_.next.empty() || name <= page_.next);
        if (found != names.end() && *found == name) exists_[found - names.begin()] = true;
        else if (is_in_range && (subject_.parent || name != links_.table.name())) extra.push_back(name);
      }
      return remove_all(extra);
    });
  }

  static Result<void> look_up(const SnapshotReader& reader, const SnapshotObject& dir,
                              std::span<const std::string> names, Objects& objects) {
    return from_source(for_each_named(reader, dir, names, [&](const SnapshotObject& object) {
      objects.emplace(object.name, object);
      return Result<void>();
    }));
  }

  Result<void> add_tasks(CopyTasks& added) {
    const size_t first = next_;
    next_ = std::min(first + kTasksPerListing, page_.names.size());
    const auto names = std::span(page_.names).subspan(first, next_ - first);
    Objects wanted, before;
    const auto read = goal().for_all(2, [&](size_t index) {
      if (index == 0) return look_up(goal(), subject_.source, names, wanted);
      return subject_.base && !is_new_ ? look_up(transfer_.options.changes->older, *subject_.base, names, before)
                                       : Result<void>();
    });
    if (!read) return read;

    // A page also has names that existed only before or after the snapshot.
    std::vector<std::string> extra;
    for (size_t i = 0; i < names.size(); ++i) {
      const auto source = wanted.find(names[i]), base = before.find(names[i]);
      const bool exists = exists_[first + i];
      if (source != wanted.end())
        add_task(source->second, exists && base != before.end() ? MaybeObject(base->second) : std::nullopt, exists,
                 added);
      else if (exists) extra.push_back(names[i]);
    }
    return remove_all(extra);
  }

  void add_task(const SnapshotObject& source, MaybeObject base, bool exists, CopyTasks& added) {
    const std::string child = child_path(path(), source.name);
    const bool is_continued = source.name == first_name_;
    if (source.is_directory()) {
      if (base && !base->is_directory()) base.reset();
      const Cursor start = is_continued ? Cursor{below_first_, subject_.start.offset} : Cursor();
      added.push_back(
          std::make_unique<DirectoryWalk>(transfer_, links_, child, Subject{source, base, live_, exists, start}));
      return;
    }
    if (transfer_.options.only_removes) return;
    if (base && base->id() != source.id()) base.reset();
    if (base && base->attr.nlink == 1 && source.attr.nlink == 1 &&
        !transfer_.options.changes->changed.contains(source.id()))
      return;
    const Cursor start{child, is_continued && below_first_.empty() ? subject_.start.offset : 0};
    added.push_back(std::make_unique<ObjectCopy>(transfer_, child,
                                                 ObjectCopy::Subject{source, live_, base, exists, start, &links_}));
  }

  Transfer& transfer_;
  WalkLinks& links_;
  const Subject subject_;
  // The first component of the path at which to continue, and the rest of that path.
  std::string first_name_, below_first_;
  NodePtr live_;
  bool is_new_ = false, has_page_ = false;
  SnapshotCandidates page_;
  // For each name of the page, whether the live directory has it.
  std::vector<bool> exists_;
  // The index of the first name of the page that has no task yet.
  size_t next_ = 0;
};

Result<SnapshotObject> root_of(const SnapshotReader& reader) {
  auto root = from_source(reader.directory(kRootId, kAsRoot));
  return root && root->is_partial ? fail(kSourceFailed) : root;
}

Result<void> close_root(Transfer& transfer, const SnapshotObject& root, const std::string& table_name) {
  Volume& volume = transfer.options.volume;
  // The walk cannot be continued at any earlier place once the table is incomplete.
  auto done = transfer.options.checkpoint({key_of_end()}, /*is_needed=*/true);
  if (done && !transfer.options.is_verification)
    done = remove_live(volume, transfer.options.goal, volume.root(), table_name);
  const auto live = done ? volume.getattr(volume.root(), nullptr, kAsRoot) : fail(done.error());
  done = live ? copy_attributes(transfer, root, *live, /*is_stale=*/false) : fail(live.error());
  if (done != fail(kWouldChange)) return done;
  transfer.note_difference("/");
  return {};
}

}  // namespace

PathResult<void> walk_tree(Transfer& transfer, const Cursor& start, const std::string& table_name,
                           const SnapshotReader* own_base) {
  const auto at_root = [](Error error) { return PathError{error, "/"}; };
  const auto root = root_of(transfer.options.goal);
  if (!root) return tl::unexpected(at_root(root.error()));
  DirectoryWalk::Subject subject{.source = *root, .start = start};
  if (transfer.options.changes != nullptr) {
    const auto base = root_of(transfer.options.changes->older);
    if (!base) return tl::unexpected(at_root(base.error()));
    subject.base = *base;
  }
  WalkLinks links{{transfer.options.volume, table_name}, own_base};
  return transfer.run(std::make_unique<DirectoryWalk>(transfer, links, "/", std::move(subject))).and_then([&] {
    return transfer.options.only_removes ? PathResult<void>()
                                         : close_root(transfer, *root, table_name).map_error(at_root);
  });
}

PathResult<void> remove_extra_names(Transfer::Options options, const std::string& table_name) {
  options.only_removes = true;
  options.checkpoint = [](const Cursor&, bool) { return Result<void>(); };
  Transfer transfer(std::move(options));
  return walk_tree(transfer, {}, table_name, nullptr);
}

}  // namespace voldfs::dht
