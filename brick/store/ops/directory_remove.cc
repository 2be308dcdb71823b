#include "brick/store/ops/directory_remove.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <climits>
#include <memory>
#include <tuple>
#include <vector>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/write_protection.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/attributes/keep_times.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/named_copy.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/store.h"
#include "brick/store/tables/subdirectories.h"
#include "brick/wire/status.h"
#include "brick/wire/statx.h"

namespace voldfs::store {
namespace {

constexpr int kPlaceTries = 10;  // a path that is renamed while it is read

// What a directory that is met in one that is to go is worth: none of its names is one of the outer one's.
Result<bool> is_copy(const Directory& dir, const char* name) {
  std::array<std::byte, kRecordMax> value;
  auto size = get_xattr_at(dir.fd(), name, kXattrDir, value);
  if (!size && size.error().code == ENODATA) return false;
  if (!size) return fail(size.error());
  auto record = decode_directory(std::span(value).first(*size), Id{});
  if (!record) return fail(record.error());
  if (record->role & wire::kRoleHome) return (record->role & wire::kRoleOffHash) != 0;
  auto named = read_named_copy_at(dir.fd(), name, dir.id());
  if (!named) return fail(named.error());
  return !named->has_value();
}

Result<std::vector<std::string>> entries_of(const Directory& dir) {
  std::vector<std::string> names;
  bool are_directories = true;
  const auto read = each_entry(dir.fd(), ".", [&](const dirent& entry) {
    names.emplace_back(entry.d_name);
    are_directories = entry.d_type == DT_DIR || entry.d_type == DT_UNKNOWN;
    return are_directories;  // the first file decides: there may be a million
  });
  if (!read) return fail(read.error());
  if (!are_directories) return fail(ENOTEMPTY);
  return names;
}

// Most file systems count them in a directory's links; btrfs says 1.
bool may_have_subdirectories(const Directory& dir) {
  struct stat stat;
  return fstat(dir.fd(), &stat) != 0 || stat.st_nlink != 2;
}

// The names in a directory that has nothing but skeletons and mere copies in it. ENOTEMPTY: it has something else.
Result<std::vector<std::string>> copies_in(const Directory& dir) {
  auto names = entries_of(dir);
  if (!names) return names;
  for (const std::string& name : *names) {
    auto copy = is_copy(dir, name.c_str());
    if (!copy && copy.error().code != ENOENT) return fail(copy.error());
    if (copy && !*copy) return fail(ENOTEMPTY);
  }
  return names;
}

Result<void> clear_copy(Store& store, const Directory& dir, const std::string& name) {
  auto id = get_id_at(dir.fd(), name.c_str());
  if (!id && id.error().code == ENOENT) return {};
  if (!id) return fail(id.error().code == ENODATA ? Error(ENOTEMPTY) : id.error());
  auto lock = store.name_locks().name(dir.id(), name);
  // An empty skeleton is of no use to anyone; what lives on elsewhere keeps what it has here.
  auto found = store.directories().find(*id);
  const bool skeleton = found && (*found)->record().role == wire::kRoleSkeleton;
  if (skeleton && disk().unlinkat(dir.fd(), name.c_str(), AT_REMOVEDIR) == 0)
    return store.directories().forget(*id, false);
  return park(store, dir.fd(), name, id->hex());
}

// rmdir(2) of a directory where it lies, and its tombstone. entries() of it is held exclusively, and clear_copies() has
// been here.
Result<void> remove_at(Store& store, const DirectoryPtr& target, int parent, const std::string& name) {
  if (disk().unlinkat(parent, name.c_str(), AT_REMOVEDIR) != 0) return errno == EEXIST ? fail(ENOTEMPTY) : fail_errno();
  return store.directories().forget(target->id(), true);
}

// Removes the directory as above, wherever it lies.
Result<void> remove_anywhere(Store& store, const DirectoryPtr& target) {
  const auto place = find_place(store, *target);
  if (!place) return fail(place.error());
  // A rename has not moved it yet.
  const auto counter = counts_where_it_lies(target->record()) ? parent_of(store, *place) : DirectoryPtr();
  if (!counter) return fail(counter.error());
  if (auto removed = remove_at(store, target, place->parent.get(), place->name); !removed) return removed;
  return *counter ? (*counter)->count_subdirectory(-1) : Result<void>();
}

// The same, by its name if it lies there, as `is_there` knows already.
Result<void> remove_named(Store& store, const DirectoryPtr& target, const Directory& parent, const std::string& name,
                          bool is_there) {
  const auto there = is_there ? Result<Id>(target->id()) : get_id_at(parent.fd(), name.c_str());
  auto removed =
      there && *there == target->id() ? remove_at(store, target, parent.fd(), name) : remove_anywhere(store, target);
  if (removed) store.barriers().name_removed({parent.id(), name});
  return removed;
}

// Locks the name, and the place of a home whose name is a stub: otherwise another directory might come to lie there
// while it is removed.
Result<NameLocks::Guard> lock_name_and_place(Store& store, const Directory& parent, const std::string& name,
                                             const Directory& target) {
  if (!(target.record().role & wire::kRoleOffHash) || target.removed())
    return store.name_locks().name(parent.id(), name);
  for (int tries = 0; tries < kPlaceTries; ++tries) {
    const auto place = find_place(store, target);
    if (!place) return fail(place.error());
    const auto above = parent_id_of(*place);
    if (!above) return fail(above.error());
    auto locks = store.name_locks().names(parent.id(), name, *above, place->name);
    if (get_id_at(place->parent.get(), place->name.c_str()) == target.id()) return locks;
  }
  return fail(EBUSY);
}

// Home's entry at the name: what the request wants to remove, and nothing else. Where the directory's name is a stub on
// another brick, its path here says nothing: it may be another's.
Result<void> check_name_of(Store& store, const Directory& parent, const std::string& name, const wire::RmdirBody& body,
                           bool is_name, wire::EntryBody& met) {
  if (auto named = check_known_name(parent, name); !named || !is_name) return named;
  auto entry = read_entry(store, parent, name);
  if (!entry && entry.error().code == ENOENT) return {};  // home elsewhere than at its name: found by id
  if (!entry) return fail(entry.error());
  met = *entry;
  if (entry->kind == wire::EntryKind::kStub) return {};  // leads to the directory, or the client would not ask here
  if (entry->leaving) return fail(wire::kLeaving);
  if (entry->type != wire::ObjectType::kDirectory) return fail(ENOTDIR);
  if (entry->object.id != body.id && !is_mere_copy(*entry)) return fail(wire::kOtherId);
  return {};
}

// The removal is this transaction's until that commits or is cancelled.
Result<void> note_removing(Directory& target, const Id& txn) {
  auto updated = target.update([&](wire::DirRecord& record) -> Result<void> {
    const bool is_others = record.state == wire::DirState::kRemoving && record.txn != txn;
    if (is_others || record.state == wire::DirState::kMoving) return fail(EBUSY);
    record.state = wire::DirState::kRemoving;
    record.txn = txn;
    return {};
  });
  return updated ? Result<void>() : fail(updated.error());
}

// What is home's alone goes; of what others hold too, the removal begins (met.dir says so). `by_name`: the client has
// not looked whether the name leads to it.
Result<void> remove_or_begin(Store& store, const DirectoryPtr& parent, const DirectoryPtr& target,
                             const std::string& name, const wire::RmdirBody& body, bool by_name, const ChangeNote& note,
                             wire::EntryBody& met) {
  EntriesGuard entries{{target, true}, {parent}};
  const auto record = target->record();
  if (!(record.role & wire::kRoleHome)) return fail(wire::kDirAbsent);
  const bool alone = is_alone(store, record);
  // Before the name's lock, for it takes those of the names below. Where there is none, rmdir(2) tells whether it is
  // empty.
  if (!alone) {  // others may say that it is not empty: what is in it stays until it goes
    if (auto copies = copies_in(*target); !copies) return fail(copies.error());
  } else if (may_have_subdirectories(*target)) {
    if (auto cleared = clear_copies(store, *target); !cleared) return cleared;
  }
  const auto locks = lock_name_and_place(store, *parent, name, *target);
  if (!locks) return fail(locks.error());
  const bool is_name = !(record.role & wire::kRoleOffHash);
  if (auto checked = check_name_of(store, *parent, name, body, is_name, met); !checked) return checked;
  const bool counts = is_name && met.kind == wire::EntryKind::kObject && met.object.id == body.id;
  if (by_name && !counts) return fail(wire::kOtherId);
  if (!alone) {
    if (auto begun = note_removing(*target, body.txn); !begun) return begun;
    met.kind = wire::EntryKind::kObject, met.type = wire::ObjectType::kDirectory;
    met.object.id = body.id, met.dir = target->record();
    return {};
  }
  note.begin({.object = body.id, .backup = record.backup, .counts = counts});
  if (auto removed = remove_named(store, target, *parent, name, counts); !removed) return removed;
  if (auto counted = counts ? parent->count_subdirectory(-1) : Result<void>(); !counted) return counted;
  met.dir.state = wire::DirState::kLive;  // somebody else may have begun; in the answer it says that more is to be done
  note.done_with(met);
  return {};
}

Result<void> begin_removal(const DirectoryPtr& target, const wire::RmdirBody& body) {
  EntriesGuard entries{{target, true}};
  if (!(target->record().role & wire::kRoleHome)) return fail(wire::kDirAbsent);
  if (auto copies = copies_in(*target); !copies) return fail(copies.error());
  return note_removing(*target, body.txn);
}

Result<void> commit_removal(Store& store, const DirectoryPtr& parent, const DirectoryPtr& target,
                            const std::string& name, const wire::RmdirBody& body, const ChangeNote& note,
                            wire::EntryBody& met) {
  EntriesGuard entries{{target, true}, {parent}};
  if (auto cleared = clear_copies(store, *target); !cleared) return cleared;
  const auto locks = lock_name_and_place(store, *parent, name, *target);
  if (!locks) return fail(locks.error());
  const auto record = target->record();
  const bool is_name = !(record.role & wire::kRoleOffHash);
  if (auto checked = check_name_of(store, *parent, name, body, is_name, met); !checked) return checked;
  if (record.state != wire::DirState::kRemoving || record.txn != body.txn) return fail(wire::kTxnDecided);
  const bool counts = is_name && met.kind == wire::EntryKind::kObject && met.object.id == body.id;
  if ((body.flags & wire::kNameIsHere) && !counts) return fail(wire::kOtherId);  // renamed since the removal began
  note.begin({.object = body.id, .counts = counts});
  store.directories().tombstones().note_removal(body.id, {});
  if (auto removed = remove_named(store, target, *parent, name, counts); !removed) return removed;
  if (auto counted = counts ? parent->count_subdirectory(-1) : Result<void>(); !counted) return counted;
  note.done();
  return {};
}

// The name goes on without the copy: it ends by the removal of its stub. True: that lies where the copy did, which has
// made way.
Result<bool> leave_stub(Store& store, const Directory& parent, const std::string& name, const Directory& target) {
  auto lock = store.name_locks().name(parent.id(), name);
  auto home = read_named_copy_at(parent.fd(), name.c_str(), parent.id());
  if (!home) return fail(home.error());
  if (!*home) return false;
  // The mark would go with the copy, and the name could be removed though an exchange has given it to another object.
  const auto mark = read_leaving_at(parent.fd(), name.c_str(), parent.id());
  if (!mark || *mark) return fail(mark ? Error(wire::kLeaving) : mark.error());
  if (auto empty = check_empty(target); !empty) return fail(empty.error());
  return give_name_to_stub(store, parent, name, target.id(), **home).map([] { return true; });
}

Result<void> cancel_removal(const DirectoryPtr& target, const wire::RmdirBody& body) {
  auto updated = target->update([&](wire::DirRecord& record) -> Result<void> {
    if (record.state != wire::DirState::kRemoving || record.txn != body.txn) return {};
    record.state = wire::DirState::kLive;
    record.txn = {};
    return {};
  });
  if (!updated) return fail(updated.error());
  return {};
}

// Those that were here only as the way to what has gone: upwards from there.
void drop_way(Store& store, DirectoryPtr skeleton) {
  while (skeleton && skeleton->record().role == wire::kRoleSkeleton) {
    const auto place = find_place(store, *skeleton);
    const auto above = place ? get_id(place->parent.get()) : fail(place.error());  // none: it is parked
    const auto dropped = drop_empty_skeleton(store, skeleton);
    if (!dropped) spdlog::warn("skeleton_stays directory={} error={}", skeleton->id().hex(), dropped.error().code);
    if (!dropped || !*dropped || !above) return;
    skeleton = store.directories().find(*above).value_or(nullptr);
  }
}

// With the parent locked too, for its times are put back.
Result<void> remove_where_it_lies(Store& store, const DirectoryPtr& target, DirectoryPtr& above) {
  for (int tries = 0; tries < kPlaceTries; ++tries) {
    auto place = find_place(store, *target);
    if (!place) return target->removed() ? Result<void>() : fail(place.error());
    const auto in_tree = is_in_tree(*place);
    const auto parent = in_tree ? parent_of(store, *place) : fail(in_tree.error());
    if (!parent) return fail(parent.error());
    above = *parent;
    EntriesGuard entries{{target, true}, {above, true}};
    if (target->removed()) return {};
    // Outside of the tree it is no name, and rmdir(2) may tell whether it is empty.
    if (above || may_have_subdirectories(*target))
      if (auto cleared = clear_copies(store, *target); !cleared) return cleared;
    std::unique_lock<std::mutex> outside;
    if (!above) outside = std::unique_lock(store.outside());
    auto still = get_id_at(place->parent.get(), place->name.c_str());
    if (!still || *still != target->id()) continue;
    KeepTimes times(*in_tree ? place->parent.get() : -1);
    const auto left = above ? leave_stub(store, *above, place->name, *target) : Result<bool>(false);
    if (!left) return fail(left.error());
    return *left ? remove_anywhere(store, target) : remove_at(store, target, place->parent.get(), place->name);
  }
  return fail(EBUSY);
}

}  // namespace

Result<void> remove_copy(Store& store, const DirectoryPtr& target) {
  if (target->record().role & wire::kRoleHome) return fail(EINVAL);
  RootScope scope;
  DirectoryPtr above;
  auto removed = remove_where_it_lies(store, target, above);
  if (removed) drop_way(store, std::move(above));
  return removed;
}

Result<void> keep_time_of_copy(Store& store, const Id& id, const wire::DirAfter& copy) {
  const auto dir = store.directories().find(id);
  if (!dir) return fail(dir.error());
  EntriesGuard entries{{*dir, true}};
  const auto own = get_attr((*dir)->fd());
  if (!own) return fail(own.error());
  const bool is_later = std::tie(own->mtime, own->mtime_ns) < std::tie(copy.attr.mtime, copy.attr.mtime_ns);
  const bool counts = copy.times_change >= (*dir)->record().times_change && !wire::is_set_ahead(copy.attr);
  if (!counts || !(is_later || wire::is_set_ahead(*own))) return {};
  const auto times = wire::to_times(copy.attr, wire::kSetMtime);
  if (!times) return fail(times.error());
  RootScope scope;
  return disk().futimens((*dir)->fd(), times->data()) == 0 ? Result<void>() : fail_errno();
}

bool is_alone(const Store& store, const wire::DirRecord& record) {
  if (store.unclean()) return false;
  wire::BrickSet others = record.set;
  others.remove(store.identity().ordinal);
  for (uint8_t byte : others.bits) {
    if (byte != 0) return false;
  }
  return true;
}

Result<void> clear_copies(Store& store, const Directory& dir) {
  auto names = copies_in(dir);
  if (!names) return fail(names.error());
  if (names->empty()) return {};
  RootScope scope;
  KeepTimes times(dir.fd());
  for (const std::string& name : *names) {
    if (auto cleared = clear_copy(store, dir, name); !cleared) return cleared;
  }
  return {};
}

Result<bool> drop_empty_skeleton(Store& store, const DirectoryPtr& dir) {
  const auto is_skeleton = [&dir] { return dir->record().role == wire::kRoleSkeleton; };
  if (!is_skeleton()) return false;
  RootScope scope;
  auto place = find_place(store, *dir);
  if (!place) return dir->removed() ? Result<bool>(true) : fail(place.error());
  auto parent_id = get_id(place->parent.get());  // none: it is parked
  auto parent = parent_id ? store.directories().find(*parent_id) : Result<DirectoryPtr>(nullptr);
  EntriesGuard entries{{dir, true}, {parent ? *parent : nullptr, true}};
  auto still = get_id_at(place->parent.get(), place->name.c_str());
  if (!is_skeleton() || !still || *still != dir->id()) return false;
  if (parent && *parent) {  // in the place of its stub it is the name
    auto named = read_named_copy_at((*parent)->fd(), place->name.c_str(), (*parent)->id());
    if (!named || *named) return named ? Result<bool>(false) : fail(named.error());
  }
  KeepTimes times(place->parent.get());
  if (disk().unlinkat(place->parent.get(), place->name.c_str(), AT_REMOVEDIR) != 0)
    return errno == ENOTEMPTY || errno == EEXIST ? Result<bool>(false) : fail_errno();
  if (auto forgotten = store.directories().forget(dir->id(), false); !forgotten) return fail(forgotten.error());
  return true;
}

Result<void> check_empty(const Directory& dir) {
  auto names = entries_of(dir);
  if (!names) return fail(names.error());
  return names->empty() ? Result<void>() : fail(ENOTEMPTY);
}

namespace {

// The last name of the path by which the kernel knows it. ENAMETOOLONG: the path is longer than PATH_MAX, which is no
// limit of a directory's depth.
Result<std::string> name_by_path(int dir) {
  char path[PATH_MAX];
  const ssize_t size = readlink(MagicLink(dir).c_str(), path, sizeof path);
  if (size < 0) return fail_errno();
  if (size == sizeof path) return fail(ENAMETOOLONG);
  const std::string_view text(path, static_cast<size_t>(size));
  return std::string(text.substr(text.rfind('/') + 1));
}

// Looked for in its parent.
Result<std::string> name_in(int parent, ino_t inode) {
  Result<std::string> name = fail(ENOENT);
  const auto read = each_entry(parent, ".", [&](const dirent& entry) {
    if (entry.d_ino == inode) name = entry.d_name;
    return !name;
  });
  if (!read) return fail(read.error());
  return name;
}

}  // namespace

Result<PhysicalPlace> find_place(const Store& store, const Directory& dir) {
  for (int i = 0; i < kPlaceTries; ++i) {
    auto name = name_by_path(dir.fd());
    if (!name && name.error().code != ENAMETOOLONG) return fail(name.error());
    PhysicalPlace place;
    place.parent = open_parent_in_brick(store.root(), dir.fd());
    if (!place.parent) return fail_errno();
    struct stat here, there;
    if (fstat(dir.fd(), &here) != 0) return fail_errno();
    if (here.st_nlink == 0) return fail(ENOENT);
    if (!name) name = name_in(place.parent.get(), here.st_ino);
    if (!name && name.error().code == ENOENT) continue;  // it was renamed
    if (!name) return fail(name.error());
    place.name = std::move(*name);
    if (fstatat(place.parent.get(), place.name.c_str(), &there, AT_SYMLINK_NOFOLLOW) == 0 &&
        here.st_ino == there.st_ino && here.st_dev == there.st_dev) {
      return place;
    }
  }
  return fail(EBUSY);
}

bool is_parked(const Store& store, const PhysicalPlace& place) {
  struct stat here, parked;
  return fstat(place.parent.get(), &here) == 0 && fstat(store.parked(), &parked) == 0 && here.st_ino == parked.st_ino &&
         here.st_dev == parked.st_dev;
}

// Directories of the tree have ids, those of `.voldfs` have none.
// What is above the root may be on a file system without attributes.
Result<Id> parent_id_of(const PhysicalPlace& place) {
  auto id = get_id(place.parent.get());
  return !id && (id.error().code == ENODATA || id.error().code == EOPNOTSUPP) ? Id{} : id;
}

Result<DirectoryPtr> parent_of(Store& store, const PhysicalPlace& place) {
  const auto id = parent_id_of(place);
  if (!id) return fail(id.error());
  if (id->is_none()) return nullptr;
  auto found = store.directories().find(*id);
  return found || found.error().is_errno() ? found : nullptr;
}

Result<bool> is_in_tree(const PhysicalPlace& place) {
  return parent_id_of(place).map([](const Id& id) { return !id.is_none(); });
}

namespace {

// The id that lies under the name here; kOtherId: there is none, and the name has to be looked at.
Result<Id> id_at(const Directory& parent, const std::string& name) {
  if (auto named = check_known_name(parent, name); !named) return fail(named.error());
  auto id = get_id_at(parent.fd(), name.c_str());
  return id || id.error().code == ENOENT ? id : fail(wire::kOtherId);
}

Result<void> remove_member(Store& store, const DirectoryPtr& target, wire::EntryBody& met) {
  if (auto removed = remove_copy(store, target); !removed) return removed;
  const auto attr = get_attr(target->fd());
  if (!attr) return fail(attr.error());
  met.attr = *attr, met.dir = target->record();
  return {};
}

}  // namespace

Result<void> remove_directory(Store& store, const DirectoryPtr& parent, const std::string& name,
                              const wire::RmdirBody& asked, const ChangeNote& note, wire::EntryBody& met) {
  using Phase = wire::RemovePhase;
  wire::RmdirBody body = asked;
  if (body.id.is_none()) {
    if (body.phase != Phase::kWhole || !parent) return fail(EINVAL);
    auto id = id_at(*parent, name);
    if (!id) return fail(id.error());
    body.id = *id;
  }
  if (body.id == kRootId) return fail(EBUSY);
  if (body.phase == Phase::kMember) store.directories().tombstones().note_removal(body.id, body.txn);
  auto target = store.directories().find(body.id);
  if (!target && body.phase == Phase::kMember && target.error().code == wire::kDirAbsent) {
    if (auto buried = store.directories().tombstones().make(body.id); !buried) return buried;
    target = store.directories().find(body.id);  // perhaps it was being made: materialize() looks the other way round
  }
  if (!target && body.phase == Phase::kCancel) {
    store.directories().drop_retired(body.id);
    return store.directories().tombstones().take_back(body.id, body.txn);
  }
  // Cleanup may be done twice. But of two that want to take the name away, one alone has done so.
  const bool takes_name = body.phase == Phase::kWhole || (body.flags & wire::kNameIsHere);
  if (!target && target.error().code == wire::kDirRemoved && !takes_name) return {};
  const bool by_name = body.phase == Phase::kWhole && (asked.id.is_none() || (body.flags & wire::kNameIsHere));
  // A file, as a rule.
  if (!target && by_name && target.error().code == wire::kDirAbsent) return fail(wire::kOtherId);
  if (!target) return fail(target.error());
  // What lies here by the path of a former name is not what the name leads to.
  if (by_name && ((*target)->record().role & wire::kRoleOffHash)) return fail(wire::kOtherId);
  switch (body.phase) {
    case Phase::kWhole:
      return parent ? remove_or_begin(store, parent, *target, name, body, by_name, note, met) : fail(EINVAL);
    case Phase::kBegin: return begin_removal(*target, body);
    case Phase::kMember: return remove_member(store, *target, met);
    case Phase::kCommit: return parent ? commit_removal(store, parent, *target, name, body, note, met) : fail(EINVAL);
    case Phase::kCancel: return cancel_removal(*target, body);
  }
  return fail(EINVAL);
}

}  // namespace voldfs::store
