#include "brick/store/ops/names_rename.h"

#include <fcntl.h>
#include <unistd.h>

#include <optional>
#include <utility>

#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/ops/directory_make.h"
#include "brick/store/ops/directory_move.h"
#include "brick/store/ops/directory_remove.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/ops/names_create.h"
#include "brick/store/ops/names_remove.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/store.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

constexpr int kTargetTries = 100;  // a new name that leads to another directory each time it is looked at

// One rename under way: what the two names lead to.
struct Rename {
  Store& store;
  const DirectoryPtr& from;
  const std::string& old_name;
  const DirectoryPtr& to;
  const std::string& new_name;
  const wire::RenameBody& body;
  wire::EntryBody moved{};
  wire::EntryBody target{};  // kind 0: the new name leads to nothing
  NameTraces at_old{}, at_new{};

  bool exchange() const { return body.flags & RENAME_EXCHANGE; }
  bool has_target() const { return target.kind != wire::EntryKind{}; }
};

// The directory that the new name leads to, if it does; without the name's lock, which comes after its entries().
DirectoryPtr peek_directory(Store& store, const Directory& to, const std::string& name) {
  unique_fd fd(openat(to.fd(), name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return nullptr;
  auto id = get_id(fd.get());
  if (!id) return nullptr;
  auto found = store.directories().find(*id);
  return found ? *found : nullptr;
}

Result<void> read_both(Rename& rename) {
  auto moved = read_name(rename.store, *rename.from, rename.old_name, &rename.at_old);
  if (!moved) return fail(moved.error());
  if (is_mere_copy(*moved)) return fail(ENOENT);
  rename.moved = *moved;
  auto target = read_name(rename.store, *rename.to, rename.new_name, &rename.at_new);
  if (target && !is_mere_copy(*target)) rename.target = *target;
  else if (!target && target.error().code != ENOENT) return fail(target.error());
  return {};
}

// A directory that is to be replaced. What others hold too may not be empty there, which is for a transaction to ask.
Result<void> check_replaced_directory(const Rename& rename, wire::EntryBody& met) {
  if (is_alone(rename.store, rename.target.dir)) return {};
  met = rename.target;
  return fail(wire::kOtherId);
}

// A stub's object would have to move along. A directory changes its parent under the volume's lock, which only a client
// has that says what it renames.
Result<void> check_moved(const Rename& rename) {
  if (!is_object(rename.moved)) return fail(wire::kStub);
  const bool needs_lock = is_directory(rename.moved) && rename.from != rename.to;
  return needs_lock && rename.body.expected.is_none() ? fail(wire::kOtherId) : Result<void>();
}

Result<void> check_target(const Rename& rename, wire::EntryBody& met) {
  const bool noreplace = rename.body.flags & RENAME_NOREPLACE;
  if (!rename.has_target()) {
    if (rename.exchange()) return fail(ENOENT);
    return rename.body.expected_target.is_none() ? Result<void>() : fail(wire::kOtherId);
  }
  met = rename.target;
  if (rename.target.leaving) return fail(wire::kLeaving);
  if (noreplace) return fail(EEXIST);
  if (auto checked = check_entry(rename.target, rename.body.expected_target); !checked) return checked;
  if (!rename.exchange() && is_directory(rename.moved) != is_directory(rename.target))
    return fail(is_directory(rename.moved) ? ENOTDIR : EISDIR);
  if (!is_object(rename.target)) return fail(wire::kStub);  // whose object is elsewhere
  const bool replaces_directory = !rename.exchange() && is_directory(rename.target);
  return replaces_directory ? check_replaced_directory(rename, met) : Result<void>();
}

Result<void> move(const Rename& rename) {
  const unsigned flags = rename.exchange() ? RENAME_EXCHANGE : rename.has_target() ? 0u : RENAME_NOREPLACE;
  const int done = rename_counted(rename.store.quotas(), rename.from->fd(), rename.old_name.c_str(), rename.to->fd(),
                                  rename.new_name.c_str(), flags);
  if (done == 0) return {};
  return errno == EEXIST && rename.has_target() ? fail(ENOTEMPTY) : fail_errno();
}

// rename(2) found one of the two below the other by this brick's paths; the client has seen that it is not so in the
// volume.
Result<void> untangle_both(const Rename& rename) {
  Result<void> freed = fail(EINVAL);
  for (const auto& [entry, below] : {std::pair(&rename.moved, &rename.to), std::pair(&rename.target, &rename.from)}) {
    if (freed || !is_object(*entry) || !is_directory(*entry)) continue;
    auto above = rename.store.directories().find(entry->object.id);
    if (!above) return fail(above.error());
    freed = untangle(rename.store, **above, *below);
  }
  return freed;
}

// Names that lead to directories, per parent.
Result<void> count(const Rename& rename) {
  const int moved = is_directory(rename.moved) ? 1 : 0;
  const int target = rename.has_target() && is_directory(rename.target) ? 1 : 0;
  const int from_change = rename.exchange() ? target - moved : -moved;
  const int to_change = rename.exchange() ? moved - target : moved - target;
  if (rename.from == rename.to) {
    const int change = from_change + to_change;
    return change != 0 ? rename.from->count_subdirectory(change) : Result<void>();
  }
  if (from_change != 0) {
    if (auto counted = rename.from->count_subdirectory(from_change); !counted) return counted;
  }
  return to_change != 0 ? rename.to->count_subdirectory(to_change) : Result<void>();
}

// A new name counts also in the same parent: copies have it too.
Result<void> set_parent(Store& store, const Id& id, const Id& parent) {
  auto directory = store.directories().find(id);
  if (!directory) return fail(directory.error());
  auto updated = (*directory)->update([&](wire::DirRecord& record) -> Result<void> {
    record.parent = parent;
    record.change = next_change(store, record);
    return {};
  });
  if (!updated) return fail(updated.error());
  return {};
}

// Marks that would speak of the new names.
Result<void> drop_dead_marks(const Rename& rename) {
  if (rename.at_old.marked) {
    auto dropped = drop_dead_mark(rename.from->fd(), rename.old_name, *rename.to, rename.new_name);
    if (!dropped) return dropped;
  }
  if (!rename.exchange() || !rename.at_new.marked) return {};
  return drop_dead_mark(rename.to->fd(), rename.new_name, *rename.from, rename.old_name);
}

Result<wire::RenameReply> carry_out(Rename& rename, const ChangeNote& note) {
  auto& store = rename.store;
  // Of a directory that moves: copies take the counter in the answer for that of the rename, and of nothing else.
  const Id counted_one = is_directory(rename.moved) ? rename.moved.object.id : Id{};
  auto objects = store.name_locks().objects(counted_one, rename.target.object.id);
  if (rename.has_target() && !is_directory(rename.target)) {
    auto links = count_links(rename.to->fd(), rename.new_name);
    if (!links) return fail(links.error());
    rename.target.attr.nlink = *links;
  }
  note.begin({.object = rename.moved.object.id,
              .object2 = rename.target.object.id,
              .mode = rename.target.attr.mode,
              .nlink = rename.target.attr.nlink,
              .counts = is_directory(rename.moved) || (rename.has_target() && is_directory(rename.target))});
  if (auto dropped = drop_dead_marks(rename); !dropped) return fail(dropped.error());
  if (!rename.exchange()) {
    if (auto kept = keep_replaced(store, rename.to->fd(), rename.new_name, rename.target); !kept)
      return fail(kept.error());
  }
  if (auto moved = move(rename); !moved) {
    if (store.open_files().is_nameless(rename.target.object.id)) {
      if (auto named = store.open_files().named(rename.target.object.id); !named) return fail(named.error());
    }
    return fail(moved.error());
  }
  store.barriers().file_placed(rename.moved.object.id);
  store.barriers().file_left({rename.from->id(), rename.old_name}, rename.to->id());
  store.barriers().file_unlinked({rename.to->id(), rename.new_name}, rename.target.object.id, rename.target.attr.nlink);
  const bool directory_goes =
      !rename.exchange() && rename.has_target() && is_object(rename.target) && is_directory(rename.target);
  if (auto done = finish_rename(store, rename.to, rename.moved, directory_goes ? rename.target.object.id : Id{});
      !done) {
    return fail(done.error());
  }
  if (rename.exchange()) {
    if (auto done = finish_rename(store, rename.from, rename.target, Id{}); !done) return fail(done.error());
  }
  label_renamed(store, rename.from.get(), *rename.to, rename.new_name);
  if (rename.exchange()) label_renamed(store, rename.to.get(), *rename.from, rename.old_name);
  if (auto counted = count(rename); !counted) return fail(counted.error());
  wire::RenameReply reply{rename.moved, rename.target};
  // Their records have changed.
  if (is_directory(rename.moved)) {
    auto moved = read_name(store, *rename.to, rename.new_name);
    if (!moved) return fail(moved.error());
    reply.moved = *moved;
  }
  if (rename.exchange() && is_directory(rename.target)) {
    auto moved = read_name(store, *rename.from, rename.old_name);
    if (!moved) return fail(moved.error());
    reply.replaced = *moved;
  }
  if (rename.has_target() && !rename.exchange() && reply.replaced.attr.nlink > 0) --reply.replaced.attr.nlink;
  note.done_with(reply);
  return reply;
}

}  // namespace

Result<void> finish_rename(Store& store, const DirectoryPtr& to, const wire::EntryBody& moved, const Id& replaced_dir) {
  if (!replaced_dir.is_none()) {
    if (auto forgotten = store.directories().forget(replaced_dir, true); !forgotten) return forgotten;
  }
  if (!is_object(moved) || !is_directory(moved)) return {};
  return set_parent(store, moved.object.id, to->id());
}

Result<wire::RenameReply> rename_name(Store& store, const DirectoryPtr& from, const std::string& old_name,
                                      const DirectoryPtr& to, const std::string& new_name, const wire::RenameBody& body,
                                      const ChangeNote& note, wire::EntryBody& met) {
  if (auto named = check_known_name(*from, old_name); !named) return fail(named.error());
  if (auto named = check_new_name(*to, new_name); !named) return fail(named.error());
  const uint32_t known = RENAME_NOREPLACE | RENAME_EXCHANGE;
  if ((body.flags & ~known) || (body.flags & known) == known) return fail(EINVAL);
  std::optional<Rename> tangled;
  for (int tries = 0; tries < kTargetTries; ++tries) {
    if (tangled) {  // without the locks
      if (auto freed = untangle_both(*tangled); !freed) return fail(freed.error());
      tangled.reset();
    }
    // A directory is rarely replaced, so the first try does not look for one; the `continue` below brings us back if
    // there is one.
    DirectoryPtr replaced = body.flags || tries == 0 ? nullptr : peek_directory(store, *to, new_name);
    if (replaced == from || replaced == to) return fail(ENOTEMPTY);  // the new name is an ancestor
    unique_fd large;
    EntriesGuard entries{{from}, {to}, {replaced, true}};
    if (from->removed()) return fail(wire::kDirRemoved);
    if (auto takes = check_takes_names(*to); !takes) return fail(takes.error());
    Rename rename{store, from, old_name, to, new_name, body};
    if (replaced) {
      // Before the names' locks, for it takes those of the names below; the rename itself refuses what is not empty.
      auto cleared = clear_copies(store, *replaced);
      if (!cleared && cleared.error().code != ENOTEMPTY) return fail(cleared.error());
    }
    auto lock = store.name_locks().names(from->id(), old_name, to->id(), new_name);
    if (auto read = read_both(rename); !read) return fail(read.error());
    met = rename.moved;
    if (auto checked = check_entry(rename.moved, body.expected); !checked) return fail(checked.error());
    if (auto movable = check_moved(rename); !movable) return fail(movable.error());
    // rename(2): two names of one file stay as they are.
    const bool same =
        rename.has_target() && !rename.target.leaving && rename.moved.object.id == rename.target.object.id;
    if (same && !(body.flags & RENAME_NOREPLACE)) return wire::RenameReply{rename.moved, {}};
    if (auto checked = check_target(rename, met); !checked) return fail(checked.error());
    const bool replaces_directory =
        !body.flags && rename.has_target() && is_object(rename.target) && is_directory(rename.target);
    if (replaces_directory && (!replaced || replaced->id() != rename.target.object.id)) continue;
    if (auto free = store.barriers().before_reuse({to->id(), new_name}, store.identity().brick, met); !free)
      return fail(free.error());
    // A skeleton or a copy where there is no name.
    wire::EntryBody occupant{};
    if (!rename.has_target() && rename.at_new.exists) {
      if (auto free = vacate(store, *to, new_name, occupant); !free) return fail(free.error());
    }
    large = hold_large(to->fd(), new_name, rename.target);
    auto done = carry_out(rename, note);
    if (done || done.error().code != EINVAL || body.expected.is_none()) return done;
    tangled.emplace(rename);
  }
  return fail(EBUSY);
}

}  // namespace voldfs::store
