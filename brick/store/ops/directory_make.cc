#include "brick/store/ops/directory_make.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <functional>

#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/ops/backups.h"
#include "brick/store/ops/directory_move.h"
#include "brick/store/ops/directory_remove.h"
#include "brick/store/disk/attributes/keep_times.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/entry/named_copy.h"
#include "brick/store/tables/settled_txns.h"
#include "brick/store/tables/store.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/wire/message.h"
#include "brick/wire/status.h"
#include "brick/store/ops/relayout.h"

namespace voldfs::store {
namespace {

constexpr uint64_t kLostChangesMax = 1 << 16;  // of one directory, in the seconds that a power cut takes along
constexpr int kMakeTries = 10;                 // of a copy that others make and remove at the same time

bool is_home(const wire::DirRecord& record) { return record.role & wire::kRoleHome; }

Result<void> check_record(const wire::DirRecord& record) {
  if (record.id.is_none() || record.id == kRootId || record.parent.is_none()) return fail(EINVAL);
  constexpr uint8_t kRoles = wire::kRoleHome | wire::kRoleBackup | wire::kRoleMember | wire::kRoleSkeleton;
  if (record.role == 0 || (record.role & ~kRoles)) return fail(EINVAL);
  if (record.home == 0 || record.home > wire::kOrdinalMax || record.backup > wire::kOrdinalMax) return fail(EINVAL);
  return {};
}

Result<void> take_over_xattrs(int fd, std::span<const std::byte> xattrs) {
  auto list = wire::parse_xattrs(xattrs);
  if (!list) return fail(list.error());
  return replace_xattrs(fd, *list);
}

// What is so already is left alone, for each change goes into the journal. ACLs after the mode, for chmod changes their
// mask; times last.
Result<void> take_over(int fd, const wire::Attr& attr, std::span<const std::byte> xattrs) {
  struct stat has;
  if (fstat(fd, &has) != 0) return fail_errno();
  const mode_t mode = attr.mode & kPermissions;
  if ((has.st_uid != attr.uid || has.st_gid != attr.gid) && disk().fchown(fd, attr.uid, attr.gid) != 0)
    return fail_errno();
  if ((has.st_mode & kPermissions) != mode && disk().fchmod(fd, mode) != 0) return fail_errno();
  if (auto taken = take_over_xattrs(fd, xattrs); !taken) return taken;
  const timespec times[2] = {{attr.atime, attr.atime_ns}, {attr.mtime, attr.mtime_ns}};
  if (disk().futimens(fd, times) != 0) return fail_errno();
  return {};
}

Result<unique_fd> open_directory(int dir, const std::string& name) {
  unique_fd fd(openat(dir, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return fail_errno();
  return fd;
}

Result<void> make_as(const Credentials& caller, int dir, const char* name, mode_t mode) {
  CallerScope scope(caller);
  return disk().mkdirat(dir, name, mode) == 0 ? Result<void>{} : fail_errno();
}

// Under a loan of the reserve, a directory that finds no block as the caller is made as root and then given to the
// caller (is_under_loan()).
Result<void> make_empty(int dir, const char* name, mode_t mode, const Credentials& caller) {
  auto made = make_as(caller, dir, name, mode);
  if (made || made.error().code != ENOSPC || !is_under_loan()) return made;
  Credentials root = caller;
  root.uid = 0;
  if (auto done = make_as(root, dir, name, mode); !done) return done;
  RootScope scope;
  if (disk().fchownat(dir, name, caller.uid, -1) == 0) return {};
  const int error = errno;
  remove_leftover(dir, name, AT_REMOVEDIR);
  return fail(error);
}

// The change itself, once it is clear that the name is free.
Result<DirectoryPtr> make_in_place(Store& store, const Directory& parent, const std::string& name,
                                   const wire::MkdirBody& body, const Maker& maker) {
  auto empty = make_empty(parent.fd(), name.c_str(), body.mode & kPermissions, maker.caller);
  if (!empty) return fail(empty.error().code == ENOENT && parent.removed() ? wire::kDirRemoved : empty.error().code);
  auto establish = [&]() -> Result<DirectoryPtr> {
    auto fd = open_directory(parent.fd(), name);
    if (!fd) return fail(fd.error());
    wire::DirRecord record = body.record;
    record.state = wire::DirState::kLive;
    record.subdirectories = 0;
    record.txn = {};
    return store.directories().establish(std::move(*fd), record, !maker.asks_again);
  };
  auto made = establish();
  if (!made) remove_leftover(parent.fd(), name.c_str(), AT_REMOVEDIR);
  return made;
}

// The index refuses an id that is taken, but only after the snapshots have noted it as new.
Result<DirectoryPtr> make_with_unused_id(Store& store, const Directory& parent, const std::string& name,
                                         const wire::MkdirBody& body, const Maker& maker) {
  if (!store.directory().has_snapshots()) return make_in_place(store, parent, name, body, maker);
  const auto only_one = store.name_locks().object(body.record.id);
  const auto here = store.directories().find(body.record.id);
  if (here || here.error().code != wire::kDirAbsent) return here ? fail(EEXIST) : here;
  return make_in_place(store, parent, name, body, maker);
}

// What an earlier sending of the request has made. kDirAbsent: nothing; kDirRemoved: and it has gone since.
Result<wire::EntryBody> made_before(Store& store, const Id& id) {
  auto here = store.directories().find(id);
  if (!here) return fail(here.error());
  if (!is_home((*here)->record())) return fail(EEXIST);
  auto entry = describe_directory(**here);
  if (entry) entry->existed = 1;  // others may know of it, and have made names in it
  return entry;
}

// What a copy that is here already becomes by a record that comes with an operation.
Result<void> merge(const DirectoryPtr& dir, const wire::DirRecord& wanted) {
  auto updated = dir->update([&](wire::DirRecord& record) -> Result<void> {
    if (is_home(record)) return {};  // home knows best
    const bool newer = wire::age_of_record(wanted) >= wire::age_of_record(record);
    const uint32_t epoch = std::max(record.epoch, wanted.epoch);
    uint8_t role = record.role | (wanted.role & ~wire::kRoleHome);
    if (role & wire::kRoleMember) role &= static_cast<uint8_t>(~wire::kRoleSkeleton);
    const uint32_t subdirectories = record.subdirectories;
    const wire::BrickSet known = record.set;
    if (newer) record = wanted;
    if (epoch > 1) record.epoch = epoch;  // a flip does not count as a change
    // Nobody leaves a set; and it may be a skeleton's record, which hears of renames and not of who has joined.
    std::ranges::transform(record.set.bits, known.bits, record.set.bits, std::bit_or<uint8_t>());
    record.role = role;
    record.subdirectories = subdirectories;
    record.state = wire::DirState::kLive;
    record.txn = {};
    return {};
  });
  if (!updated) return fail(updated.error());
  return {};
}

// Complete, in .voldfs/tmp.
Result<DirectoryPtr> build_copy(Store& store, const wire::MaterializeBody& body, std::span<const std::byte> xattrs) {
  const std::string name = body.record.id.hex();
  const auto make = [&] { return disk().mkdirat(store.tmp(), name.c_str(), body.attr.mode & kPermissions) == 0; };
  if (!make()) {
    if (errno != EEXIST) return fail_errno();
    remove_leftover(store.tmp(), name.c_str(), AT_REMOVEDIR);  // of an attempt that was cut
    if (!make()) return fail_errno();
  }
  auto fd = open_directory(store.tmp(), name);
  if (!fd) return fail(fd.error());
  if (auto taken = take_over(fd->get(), body.attr, xattrs); !taken) return fail(taken.error());
  wire::DirRecord record = body.record;
  record.state = wire::DirState::kLive;
  record.subdirectories = 0;
  record.txn = {};
  return store.directories().establish(std::move(*fd), record);
}

// From .voldfs/tmp to its place, or to .voldfs/parked.
Result<void> place_copy(Store& store, const Directory& parent, const std::string& name, const wire::DirRecord& record,
                        const wire::EntryBody& met) {
  const std::string built = record.id.hex();
  const int done = disk().renameat2(store.tmp(), built.c_str(), parent.fd(), name.c_str(), RENAME_NOREPLACE);
  if (done == 0) return {};
  const bool is_taken = errno == EEXIST;
  const bool takes_nothing = errno == EXDEV && !is_home(record);  // it inherits a quota's project
  if (!is_taken && !takes_nothing) return fail_errno();
  if (is_taken && met.kind == wire::EntryKind::kStub && met.object.id == record.id && !met.leaving)
    return take_stubs_name(store.tmp(), built, parent, name, met.link.brick);
  // Files, stubs and homes have the better claim: a copy's path is a convenience.
  return park(store, store.tmp(), built, built);
}

// A copy that has found no place goes again, for .voldfs/tmp is emptied at the next start.
void drop_copy(Store& store, const Id& id) {
  const std::string built = id.hex();
  if (disk().unlinkat(store.tmp(), built.c_str(), AT_REMOVEDIR) != 0) {  // somebody has made something in it already
    if (auto parked = park(store, store.tmp(), built, built); !parked)
      spdlog::error("copy_unplaced directory={} error={}", built, parked.error().code);
    return;
  }
  if (auto forgotten = store.directories().forget(id, false); !forgotten)
    spdlog::warn("index_stale directory={} error={}", built, forgotten.error().code);
}

}  // namespace

Result<DirectoryPtr> make_copy(Store& store, const Directory& parent, const std::string& name,
                               const wire::MaterializeBody& body, std::span<const std::byte> xattrs,
                               const wire::EntryBody& met) {
  RootScope scope;
  auto built = build_copy(store, body, xattrs);
  if (!built) return built;
  auto placed = place_copy(store, parent, name, body.record, met);
  if (placed) return built;
  drop_copy(store, body.record.id);
  return fail(placed.error());
}

Result<void> take_over_attributes(const Directory& dir, wire::Attr attr, std::span<const std::byte> xattrs) {
  auto own = get_attr(dir.fd());
  if (!own) return fail(own.error());
  attr.atime = own->atime, attr.atime_ns = own->atime_ns, attr.mtime = own->mtime, attr.mtime_ns = own->mtime_ns;
  return take_over(dir.fd(), attr, xattrs);
}

Result<wire::EntryBody> describe_directory(const Directory& dir) {
  wire::EntryBody entry{};
  entry.dir = dir.record();  // first: a copy is never to have older attributes than its record's change says
  auto attr = get_attr(dir.fd());
  if (!attr) return fail(attr.error());
  entry.kind = wire::EntryKind::kObject;
  entry.type = wire::ObjectType::kDirectory;
  entry.object.id = dir.id();
  entry.attr = *attr;
  return entry;
}

Result<wire::EntryBody> make_directory(Store& store, const DirectoryPtr& parent, const std::string& name,
                                       const wire::MkdirBody& body, const Maker& maker, const ChangeNote& note,
                                       wire::EntryBody& met) {
  if (auto named = check_new_name(*parent, name); !named) return fail(named.error());
  if (auto checked = check_record(body.record); !checked) return fail(checked.error());
  if (!is_home(body.record)) return fail(EINVAL);
  EntriesGuard entries{{parent}};
  auto lock = store.name_locks().name(parent->id(), name);
  if (auto takes = check_takes_names(*parent); !takes) return fail(takes.error());
  if (maker.asks_again) {
    auto made = made_before(store, body.record.id);
    if (made || made.error().code != wire::kDirAbsent) return made;
  }
  if (auto free = vacate(store, *parent, name, met); !free) return fail(free.error());
  if (auto free = store.barriers().before_reuse({parent->id(), name}, store.identity().brick, met); !free)
    return fail(free.error());
  NewInode inode(store, *parent);
  if (auto room = inode.admit(wire::QuotaUsage::of_directories(1)); !room) return fail(room.error());
  note.begin({.object = body.record.id, .counts = true});
  auto made = make_with_unused_id(store, *parent, name, body, maker);
  if (!made) return fail(made.error());
  label_directory(store, body.record.id, true);
  store.barriers().directory_made({parent->id(), name});
  if (auto counted = parent->count_subdirectory(+1); !counted) return fail(counted.error());
  auto entry = describe_directory(**made);
  if (!entry) return entry;
  auto kinds = xattr_kinds((*made)->fd());  // of a default ACL of its parent
  if (!kinds) return fail(kinds.error());
  if (!kinds->others) entry->attr.flags |= wire::kAttrNoXattrs;
  note.done_with(*entry);
  return entry;
}

namespace {

// The copy that a backup holds until it is to be more than that. EEXIST: as below.
Result<wire::EntryBody> make_backup(Store& store, const wire::MaterializeBody& body, const std::string& name,
                                    std::span<const std::byte> xattrs) {
  if (auto named = wire::check_name(name); !named) return fail(named.error());
  RootScope scope;
  auto lock = store.name_locks().name(body.record.parent, name);
  auto only_one = store.name_locks().object(body.record.id);  // others may know it by another name
  auto here = store.directories().find(body.record.id);
  if (here) return fail(EEXIST);
  if (here.error().code != wire::kDirAbsent) return fail(here.error());
  auto built = build_copy(store, body, xattrs);
  if (!built) return fail(built.error());
  const Id& id = body.record.id;
  auto placed = place_backup(store, store.tmp(), id.hex(), body.record.parent, name);
  if (placed) return describe_directory(**built);
  drop_copy(store, id);
  return fail(placed.error());
}

// A copy's directory has that name now.
Result<bool> follow_name(Store& store, const DirectoryPtr& dir, const Id& parent, const std::string& name,
                         const Id& txn, const ChangeNote* note) {
  if (is_mere_backup(dir->record())) {
    auto renamed = rename_backup(store, *dir, parent, name);
    if (!renamed || *renamed) return renamed;
  }
  return move_directory(store, dir, parent, name, txn, note);
}

// A copy in the tree. EEXIST: somebody else has made one.
Result<wire::EntryBody> make_in_tree(Store& store, const DirectoryPtr& parent, const wire::MaterializeBody& body,
                                     const std::string& name, std::span<const std::byte> xattrs) {
  if (auto named = check_new_name(*parent, name); !named) return fail(named.error());
  EntriesGuard entries{{parent, true}};
  auto lock = store.name_locks().name(parent->id(), name);
  // A skeleton that was of no use to anyone is made again.
  if (parent->removed()) return fail(store.directories().tombstones().absence_of(parent->id()));
  auto only_one = store.name_locks().object(body.record.id);  // others may know it by another name
  auto here = store.directories().find_at(body.record.id, *parent, name);
  if (here) return fail(EEXIST);
  if (here.error().code != wire::kDirAbsent) return fail(here.error());
  const RootScope scope;
  const KeepTimes times(parent->fd());
  wire::EntryBody met{};
  auto free = vacate(store, *parent, name, met);
  if (!free && free.error().code != EEXIST && free.error().code != wire::kLeaving) return fail(free.error());
  auto made = make_copy(store, *parent, name, body, xattrs, met);
  return made ? describe_directory(**made) : fail(made.error());
}

}  // namespace

Result<wire::EntryBody> materialize(Store& store, const wire::MaterializeBody& body, const std::string& name,
                                    std::span<const std::byte> xattrs) {
  if (auto checked = check_record(body.record); !checked) return fail(checked.error());
  if (is_home(body.record)) return fail(EINVAL);
  const bool mere_backup = is_mere_backup(body.record);
  for (int tries = 0; tries < kMakeTries; ++tries) {
    auto parent = mere_backup ? Result<DirectoryPtr>(nullptr) : store.directories().find_in_tree(body.record.parent);
    // Most backups are new, and make_backup() looks for them itself.
    if (!mere_backup || name.empty() || tries != 0) {
      if (auto live = store.directories().tombstones().refuse(body.record.id, wire::kDirRemoved); !live)
        return fail(live.error());
      if (auto here = store.directories().find(body.record.id)) {
        // One that has missed a rename comes to its new place, which takes that its parent is here.
        if (!parent && (*here)->record().change < body.record.change) return fail(parent.error());
        return refresh_directory(store, body, name, xattrs);
      }
    }
    if (!parent) return fail(parent.error());
    auto made = mere_backup ? make_backup(store, body, name, xattrs) : make_in_tree(store, *parent, body, name, xattrs);
    if (!made && made.error().code == EEXIST) continue;
    if (!made) return made;
    const auto live = store.directories().tombstones().refuse(body.record.id, wire::kDirRemoved);
    if (live) return made;
    if (live.error().code != wire::kDirRemoved) return fail(live.error());
    // It was removed meanwhile (remove_directory()).
    if (auto here = store.directories().find(body.record.id)) {
      if (auto gone = remove_copy(store, *here); !gone) return fail(gone.error());
    }
    return fail(wire::kDirRemoved);
  }
  return fail(EBUSY);
}

namespace {

// A copy takes over what home has. The user-visible times of a member are its own, for the latest of the set count;
// unless a user has set them since.
Result<void> catch_up(const Directory& dir, const wire::DirRecord& before, const wire::MaterializeBody& body,
                      std::span<const std::byte> xattrs) {
  wire::Attr attr = body.attr;
  auto own = get_attr(dir.fd());
  if (!own) return fail(own.error());
  if (before.times_change >= body.record.times_change)
    attr.atime = own->atime, attr.atime_ns = own->atime_ns, attr.mtime = own->mtime, attr.mtime_ns = own->mtime_ns;
  return take_over(dir.fd(), attr, xattrs);
}

// The root of an added or replaced brick begins with what the map says. It may have missed flips and handovers, and
// as a home on an empty disk everything else too.
Result<void> catch_up_root(Store& store, const DirectoryPtr& root, const wire::MaterializeBody& body,
                           std::span<const std::byte> xattrs) {
  const wire::DirRecord& told = body.record;
  if (store.has_moves() && told.epoch != 0)
    if (auto set = set_record(store, {kRootId, told.epoch, told.home_generation, told.home, told.backup, 0}); !set)
      return set;
  const EntriesGuard entries{{root, true}};
  const wire::DirRecord before = root->record();
  if (!is_home(before) || !store.unclean() || before.change >= told.change) return {};
  const RootScope scope;
  if (auto caught = catch_up(*root, before, body, xattrs); !caught) return caught;
  const auto updated = root->update([&](wire::DirRecord& record) -> Result<void> {
    record.change = std::max(record.change, told.change);
    record.times_change = told.times_change;
    std::ranges::transform(record.set.bits, told.set.bits, record.set.bits, std::bit_or<uint8_t>());
    return {};
  });
  return updated ? Result<void>() : fail(updated.error());
}

}  // namespace

Result<wire::EntryBody> refresh_directory(Store& store, const wire::MaterializeBody& body, const std::string& name,
                                          std::span<const std::byte> xattrs) {
  const bool root = body.record.id == kRootId;  // which every brick has, at its place
  if (auto checked = root ? Result<void>() : check_record(body.record); !checked) return fail(checked.error());
  auto dir = store.directories().find(body.record.id);
  if (!dir) return fail(dir.error());
  if (root)
    if (auto caught = catch_up_root(store, *dir, body, xattrs); !caught) return fail(caught.error());
  if (is_home((*dir)->record())) return describe_directory(**dir);
  // First: a kill in between leaves a mere backup in the tree, and not one with names outside of it.
  const bool joins = is_mere_backup((*dir)->record()) && !is_mere_backup(body.record);
  if (joins) {
    if (auto joined = join_tree(store, *dir, body.record.parent, name); !joined) return fail(joined.error());
  }
  bool is_behind, was_member;
  {
    EntriesGuard entries{{*dir, true}};
    auto lock = store.name_locks().object((*dir)->id());
    RootScope scope;
    const auto before = (*dir)->record();
    was_member = before.role & wire::kRoleMember;
    // Of an adopted root every brick has a record of its own, of the same age.
    is_behind = root ? before.change <= body.record.change : before.change < body.record.change;
    // A copy from before the volume's first task lacks `security.*`, and may be about to become home.
    if (!is_behind && store.has_moves() && before.change == body.record.change)
      is_behind =
          export_xattrs((*dir)->fd(), true).map([&](const auto& own) { return own.size() < xattrs.size(); }) == true;
    if (is_behind) {
      if (auto caught = catch_up(**dir, before, body, xattrs); !caught) return fail(caught.error());
    }
    // The record last: until then the copy counts as behind.
    if (auto merged = merge(*dir, body.record); !merged) return fail(merged.error());
  }
  if (is_behind && !joins && !name.empty() && !root) {
    if (auto moved = follow_name(store, *dir, body.record.parent, name, Id{}, nullptr); !moved)
      return fail(moved.error());
  }
  auto entry = describe_directory(**dir);
  if (entry) entry->existed = was_member;
  return entry;
}

Result<wire::EntryBody> update_directory(Store& store, const wire::DirUpdateBody& body, const std::string& name,
                                         const ChangeNote& note) {
  auto dir = store.directories().find(body.id);
  if (!dir) return fail(dir.error());
  if (body.id == kRootId || body.parent.is_none() || body.parent == body.id) return fail(EINVAL);
  if (is_home((*dir)->record())) {
    auto later = has_another_name(store, **dir, body.parent, name, body.txn);
    if (!later) return fail(later.error());
    if (*later) return fail(wire::kTxnUnknown);
  }
  auto dropped = drop_empty_skeleton(store, *dir);
  if (!dropped) return fail(dropped.error());
  if (*dropped) return fail(wire::kDirAbsent);
  auto updated = (*dir)->update([&](wire::DirRecord& record) -> Result<void> {
    if (is_home(record)) {
      if (record.parent == body.parent && record.txn == body.txn) return {};  // said before
      // As above: another rename may have come and gone since that look.
      if (record.txn != body.txn && store.settled_txns().contains(body.txn, body.id)) return fail(wire::kTxnUnknown);
      record.change = next_change(store, record);
      if (record.state == wire::DirState::kLive) record.txn = body.txn;
    } else {
      if (body.change < record.change) return {};
      // One that has missed something else stays behind until it is told of that: a member when it is asked for a name
      // next. A mere way hears of no chmod, and so stays behind until it is to be more.
      if (record.role != wire::kRoleSkeleton && body.change == record.change + 1) record.change = body.change;
    }
    record.parent = body.parent;
    return {};
  });
  if (!updated) return fail(updated.error());
  auto moved = follow_name(store, *dir, body.parent, name, body.txn, &note);
  if (!moved) return fail(moved.error());
  if (*moved && is_home(*updated)) store.settled_txns().add(body.txn, body.id);
  auto entry = describe_directory(**dir);
  if (entry) entry->existed = *moved;
  return entry;
}

uint64_t next_change(const Store& store, const wire::DirRecord& home) {
  return home.change + (store.unclean() ? kLostChangesMax : 1);
}

Result<wire::EntryBody> grow_set(Store& store, const wire::SetGrowBody& body) {
  if (body.ordinal == 0 || body.ordinal > wire::kOrdinalMax) return fail(EINVAL);
  auto dir = store.directories().find(body.id);
  if (!dir) return fail(dir.error());
  // A removal that has begun asks the set as it is: nobody joins it then.
  EntriesGuard entries{{*dir}};
  auto updated = (*dir)->update([&](wire::DirRecord& record) -> Result<void> {
    if (record.state == wire::DirState::kRemoving) return fail(wire::kDirRemoved);
    if (is_home(record)) {
      if (record.set.has(body.ordinal) && body.change <= record.change) return {};
      record.change = std::max(next_change(store, record), body.change + 1);
      // Otherwise copies may have heard of changes that home has lost, and are to take over what it has.
      if (body.change == 0 && !store.unclean()) ++record.grown;
    } else if (record.role & wire::kRoleBackup) {
      if (body.change > record.change + 1) return fail(wire::kDirBehind);  // other changes were missed
      record.change = std::max(record.change, body.change);
    } else {
      return fail(wire::kDirAbsent);
    }
    record.set.add(body.ordinal);
    return {};
  });
  if (!updated) return fail(updated.error());
  const bool here = body.ordinal == store.identity().ordinal;
  if (here && !(updated->role & wire::kRoleMember) && !is_mere_backup(*updated)) {  // which joins by kMaterialize
    updated = (*dir)->update([](wire::DirRecord& record) -> Result<void> {
      record.role |= wire::kRoleMember;
      return {};
    });
    if (!updated) return fail(updated.error());
  }
  return describe_directory(**dir);
}

}  // namespace voldfs::store
