#include "brick/store/ops/txn_commit.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <optional>
#include <utility>

#include "brick/base/disk/disk_health.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/attributes/kept_ctime.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/ops/directory_move.h"
#include "brick/store/ops/directory_remove.h"
#include "brick/store/ops/names_create.h"
#include "brick/store/ops/names_remove.h"
#include "brick/store/tables/linked_labels.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/replaced_files.h"
#include "brick/store/tables/store.h"
#include "brick/wire/exchange.h"
#include "brick/wire/message.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

NameLocks::Guard lock_txn(Store& store, const Id& txn) { return store.name_locks().name(txn, {}); }

// What the new name leads to now; kind 0: nothing.
struct Target {
  wire::EntryBody entry{};
  NameTraces traces{};
  bool exists() const { return entry.kind != wire::EntryKind{}; }
};

Result<Target> read_target(Store& store, const Directory& to, const TxnValue& txn, wire::EntryBody& met) {
  Target target;
  auto found = read_entry(store, to, txn.new_name, &target.traces);
  if (!found && found.error().code != ENOENT) return fail(found.error());
  if (found && !is_mere_copy(*found)) target.entry = *found;
  met = target.entry;
  // Its own mark, of an exchange, is no hindrance.
  const Id marker = txn.record.flags & wire::kTxnFollower ? wire::other_half(txn.record.txn) : txn.record.txn;
  const bool own_mark = target.entry.leaving && target.entry.link.txn == marker;
  if (target.entry.leaving && !own_mark) return fail(wire::kLeaving);
  if (target.entry.object.id != txn.record.replaced.object || is_unsettled(store, target.entry))
    return fail(wire::kOtherId);
  // The same object, but it has moved to another brick, where the cleanup would not look for it.
  const Id& brick = is_object(target.entry) ? store.identity().brick : target.entry.link.brick;
  if (store.has_moves() && target.exists() && !target.entry.leaving && brick != txn.record.replaced.brick)
    return fail(wire::kOtherId);
  // The same file, but it has been given the name once more, and the cleanup would take the former one away.
  const bool is_stub = target.exists() && !is_object(target.entry) && !is_directory(target.entry);
  if (is_stub && txn.record.kind == wire::TxnKind::kRename && target.entry.link.txn != txn.record.replaced.txn)
    return fail(wire::kOtherId);
  return target;
}

Result<void> check_replaced(Store& store, const TxnValue& txn, const Target& target) {
  if (!target.exists() || txn.record.kind == wire::TxnKind::kExchange) return {};
  if (!is_object(target.entry) || !is_directory(target.entry)) return {};
  const auto& record = target.entry.dir;
  // Whoever else has begun to remove it may still hear that it is not empty.
  const bool is_begun = record.state == wire::DirState::kRemoving && record.txn == txn.record.txn;
  const bool may_go = is_begun || is_alone(store, record);
  return may_go ? Result<void>() : fail(wire::kOtherId);
}

// What an exchange took the place of, at T.stub now, waits in .voldfs/parked for its new path. A directory's name is a
// stub from here on, wherever its own entry will lie; where that becomes its name again, move_directory() says so.
Result<void> park_exchanged(Store& store, const std::string& stub, const Id& id) {
  auto directory = store.directories().find(id);
  if (directory) {
    if (auto noted = note_off_hash(**directory, true); !noted) return noted;
    // The mark was of the old name, which the directory may come back to.
    auto unmarked = remove_xattr((*directory)->fd(), kXattrLeaving);
    if (!unmarked && unmarked.error().code != ENODATA) return unmarked;
  } else if (directory.error().code != wire::kDirAbsent && directory.error().code != wire::kDirRemoved) {
    return fail(directory.error());
  }
  return park(store, store.txn(), stub, id.hex());
}

// What lies at the name is a directory, whatever the name says that it is: home, or a copy in a stub's place.
bool is_directory_at(int dir, const std::string& name) {
  struct stat stat;
  return fstatat(dir, name.c_str(), &stat, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(stat.st_mode);
}

// The commit point: one rename(2). Where the stub cannot go over what is there (a directory), or what is there
// lives on under the other name (an exchange), the two change places, and the rest is tidying.
Result<void> put_stub(Store& store, const Directory& to, const TxnValue& txn, const Target& target) {
  const std::string stub = stub_name(txn.record.txn);
  const bool is_copy = target.exists() && !is_object(target.entry) && is_directory_at(to.fd(), txn.new_name);
  const bool lives_on =
      is_copy || (txn.record.kind == wire::TxnKind::kExchange && target.exists() && is_object(target.entry));
  const bool swap = lives_on || (is_object(target.entry) && is_directory(target.entry));
  if (!swap) {
    if (auto kept = keep_replaced(store, to.fd(), txn.new_name, target.entry); !kept) return kept;
  }
  const unsigned flags = swap ? RENAME_EXCHANGE : target.exists() ? 0u : RENAME_NOREPLACE;
  if (rename_counted(store.quotas(), store.txn(), stub.c_str(), to.fd(), txn.new_name.c_str(), flags) != 0)
    return fail_errno();
  if (!swap) return {};
  if (lives_on) return park_exchanged(store, stub, target.entry.object.id);
  // The tombstone first: while T.stub is there, what a kill cut here is repeated.
  if (auto forgotten = store.directories().forget(target.entry.object.id, true); !forgotten) return forgotten;
  if (disk().unlinkat(store.txn(), stub.c_str(), AT_REMOVEDIR) != 0) return fail_errno();
  return {};
}

// What a kill right after the commit point left in T.stub.
Result<void> tidy_committed(Store& store, const TxnValue& txn) {
  const std::string stub = stub_name(txn.record.txn);
  auto id = get_id_at(store.txn(), stub.c_str());
  if (!id) return id.error().code == ENOENT || id.error().code == ENODATA ? Result<void>() : fail(id.error());
  auto directory = store.directories().find(*id);
  if (!directory && directory.error().is_errno()) return fail(directory.error());
  const bool is_copy = directory && !((*directory)->record().role & wire::kRoleHome);
  if (is_copy || txn.record.kind == wire::TxnKind::kExchange) return park_exchanged(store, stub, *id);
  if (auto forgotten = store.directories().forget(*id, true); !forgotten) return forgotten;
  if (disk().unlinkat(store.txn(), stub.c_str(), AT_REMOVEDIR) != 0) return fail_errno();
  return {};
}

Result<void> count_committed(const DirectoryPtr& to, const TxnValue& txn, const Target& target) {
  const int change = (txn.record.object.type == wire::ObjectType::kDirectory ? 1 : 0) -
                     (target.exists() && is_directory(target.entry) ? 1 : 0);
  return change != 0 ? to->count_subdirectory(change) : Result<void>();
}

// The object's mark, if it is of a name that it still has. One that was moved by a cleanup that was cut keeps its mark
// for a while.
Result<std::optional<Leaving>> live_mark(Store& store, int dir, const std::string& name, const Id& object) {
  using Mark = std::optional<Leaving>;
  auto value = read_xattr_at(dir, name.c_str(), kXattrLeaving);
  if (!value && value.error().code == ENODATA) return Mark();
  if (!value) return fail(value.error());
  auto mark = decode_leaving(*value);
  if (!mark) return fail(mark.error());
  auto parent = store.directories().find(mark->parent);
  if (!parent) return is_disk_error(parent.error()) ? fail(parent.error()) : Result<Mark>();
  auto id = get_id_at((*parent)->fd(), mark->name.c_str());
  if (!id && is_disk_error(id.error())) return fail(id.error());
  return id && *id == object ? Mark(std::move(*mark)) : Mark();
}

// The directory that the commit is to replace, whose entries() come before the names' locks.
DirectoryPtr replaced_directory(Store& store, const TxnValue& txn) {
  const bool directory = txn.record.replaced.type == wire::ObjectType::kDirectory;
  if (!directory || txn.record.kind == wire::TxnKind::kExchange) return nullptr;
  auto found = store.directories().find(txn.record.replaced.object);
  return found ? *found : nullptr;
}

// Sees to it that a power cut leaves the name with one of its objects, and the others with a name of their own.
Result<void> guard_new_name(Store& store, const NameKey& name, const wire::TxnRecord& txn, const Target& target,
                            wire::EntryBody& met) {
  if (txn.kind == wire::TxnKind::kExchange) return {};  // its client has all bricks sync
  if (auto free = store.barriers().before_reuse(name, txn.object.brick, met); !free) return free;
  const bool is_all_here = is_object(target.entry) && txn.object.brick == store.identity().brick;
  if (!target.exists() || is_directory(target.entry)) return {};
  if (auto durable = store.barriers().before_replace(name, target.entry); !durable) return durable;
  if (!is_object(target.entry) || is_all_here) return {};
  return store.replaced_files().keep(
      {target.entry.object, name.hash, store.identity().ordinal, store.directory().ordinal_of(txn.object.brick)});
}

// `txn`: as it is recorded.
Result<TxnValue> commit_locked(Store& store, const DirectoryPtr& to, const DirectoryPtr& replaced, Result<TxnValue> txn,
                               const ChangeNote& note, wire::EntryBody& met) {
  if (!txn || txn->record.state == wire::TxnState::kAborted) return txn;
  if (txn->record.state == wire::TxnState::kCommitted) {
    if (auto tidied = tidy_committed(store, *txn); !tidied) return fail(tidied.error());
    return txn;
  }
  if (auto takes = check_takes_names(*to); !takes) return fail(takes.error());
  auto target = read_target(store, *to, *txn, met);
  if (!target) return fail(target.error());
  if (auto checked = check_replaced(store, *txn, *target); !checked) return fail(checked.error());
  const bool is_replaced =
      is_object(target->entry) && is_directory(target->entry) && txn->record.kind != wire::TxnKind::kExchange;
  if (is_replaced && !replaced) return fail(EAGAIN);
  if (is_replaced) {
    // Emptied of copies already; rmdir(2) comes after the commit point, so that now is the time to be sure.
    if (auto empty = check_empty(*replaced); !empty) return fail(empty.error());
  }
  wire::EntryBody occupant{};
  if (!target->exists() && target->traces.exists) {
    if (auto free = vacate(store, *to, txn->new_name, occupant); !free) return fail(free.error());
  }
  const NameKey name(to->id(), txn->new_name);
  if (auto guarded = guard_new_name(store, name, txn->record, *target, met); !guarded) return fail(guarded.error());
  auto object = store.name_locks().object(target->entry.object.id);
  const bool counts = txn->record.object.type == wire::ObjectType::kDirectory || is_directory(target->entry);
  note.begin({.object = txn->record.txn, .counts = counts, .dir = to->id()});
  if (auto put = put_stub(store, *to, *txn, *target); !put) return fail(put.error());
  if (!target->exists()) store.barriers().stub_made(name);
  if (auto counted = count_committed(to, *txn, *target); !counted) return fail(counted.error());
  txn->record.state = wire::TxnState::kCommitted;
  note.done([&](wire::ReplyBuilder& reply) {
    reply.set_body(txn->record);
    reply.name = txn->old_name, reply.name2 = txn->new_name;
  });
  return txn;
}

}  // namespace

namespace {

// What a record must say; the directory of the new name.
Result<DirectoryPtr> check_new(Store& store, const TxnValue& txn) {
  const auto& record = txn.record;
  if (record.txn.is_none() || record.object.object.is_none() || record.object.brick.is_none()) return fail(EINVAL);
  if (record.object.handle.size > sizeof record.object.handle.bytes) return fail(EINVAL);
  auto to = store.directories().find_in_tree(record.to.dir);
  if (!to) return to;
  if (!may_have_names((*to)->record())) return fail(wire::kDirAbsent);  // the directory comes first, as for admit()
  if (auto named = check_new_name(**to, txn.new_name); !named) return fail(named.error());
  if (!txn.old_name.empty()) {
    if (auto named = wire::check_name(txn.old_name); !named) return fail(named.error());
  }
  return to;
}

// Records the transaction as prepared, under its lock. If that is repeated, returns the record that is there.
Result<TxnValue> record_txn(Store& store, const TxnValue& txn) {
  if (auto open = store.directories().tombstones().refuse(txn.record.txn, wire::kTxnDecided); !open)
    return fail(open.error());  // refuse_txn()
  wire::Link link = txn.record.object;
  link.state = wire::LinkState::kPending;
  link.txn = txn.record.txn;
  link.reserved = 0, link.reserved2 = 0;
  if (auto written = record_prepared(store, txn, link); !written) {
    auto have = read_txn(store, txn.record.txn);
    return have ? have : fail(written.error());
  }
  TxnValue recorded = txn;
  recorded.record.state = wire::TxnState::kPrepared;
  return recorded;
}

// With the directories locked that it takes, and what is to be replaced emptied of copies: `act` gets both, and the
// locks of name and transaction are held. `known`: the record, of which the state may change until then.
template <class Act>
Result<TxnValue> committing(Store& store, const DirectoryPtr& to, const TxnValue& known, const Act& act) {
  const auto clear = replaced_directory(store, known);
  unique_fd replaced_file;  // as hold_large()
  if (known.record.replaced.type == wire::ObjectType::kFile)
    replaced_file.reset(openat(to->fd(), known.new_name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  EntriesGuard entries{{to}, {clear, true}};
  if (clear && known.record.state == wire::TxnState::kPrepared) {
    if (auto cleared = clear_copies(store, *clear); !cleared) return fail(cleared.error());
  }
  RootScope scope;
  // Both in one call, for they may share a stripe.
  auto locks = store.name_locks().names(to->id(), known.new_name, known.record.txn, {});
  return act(clear);
}

}  // namespace

Result<TxnValue> prepare_txn(Store& store, const TxnValue& txn) {
  auto to = check_new(store, txn);
  if (!to) return fail(to.error());
  if (auto takes = check_takes_names(**to); !takes) return fail(takes.error());  // the commit would be refused
  auto lock = lock_txn(store, txn.record.txn);
  auto recorded = record_txn(store, txn);
  return recorded && recorded->record.state != wire::TxnState::kPrepared ? fail(wire::kTxnDecided) : recorded;
}

Result<TxnValue> commit_txn(Store& store, const Id& id, const ChangeNote& note, wire::EntryBody& met) {
  auto known = txn_status(store, id);
  if (!known) return known;
  auto to = store.directories().find(known->record.to.dir);
  if (!to) return fail(to.error());
  return committing(store, *to, *known, [&](const DirectoryPtr& replaced) {
    return commit_locked(store, *to, replaced, read_txn(store, id), note, met);
  });
}

Result<TxnValue> decide_txn(Store& store, const TxnValue& txn, const ChangeNote& note, wire::EntryBody& met) {
  auto to = check_new(store, txn);
  if (!to) return fail(to.error());
  return committing(store, *to, txn, [&](const DirectoryPtr& replaced) -> Result<TxnValue> {
    auto recorded = record_txn(store, txn);
    if (!recorded) return recorded;
    auto committed = commit_locked(store, *to, replaced, std::move(recorded), note, met);
    if (committed) return committed->record.state == wire::TxnState::kCommitted ? committed : fail(wire::kTxnDecided);
    // Unless the commit point has been passed: then it stays, and whoever meets it goes on.
    const auto left = read_txn(store, txn.record.txn);
    if (left && left->record.state == wire::TxnState::kPrepared) {
      if (auto aborted = record_aborted(store, txn.record.txn); !aborted) return fail(aborted.error());
      if (auto ended = remove_record(store, txn.record.txn); !ended) return fail(ended.error());
    }
    return committed;
  });
}

Result<void> refuse_txn(Store& store, const Id& txn) {
  RootScope scope;
  auto lock = lock_txn(store, txn);
  auto known = read_txn(store, txn);
  if (known) return fail(wire::kTxnDecided);
  if (known.error().code != wire::kTxnUnknown) return fail(known.error());
  return store.directories().tombstones().make(txn);
}

Result<TxnValue> complete_commit(Store& store, const Id& id) {
  RootScope scope;
  auto lock = lock_txn(store, id);
  auto txn = read_txn(store, id);
  if (!txn || txn->record.state != wire::TxnState::kCommitted) return txn;
  if (auto tidied = tidy_committed(store, *txn); !tidied) return fail(tidied.error());
  return txn;
}

Result<TxnValue> abort_txn(Store& store, const Id& id) {
  RootScope scope;
  auto lock = lock_txn(store, id);
  auto txn = read_txn(store, id);
  if (!txn || txn->record.state != wire::TxnState::kPrepared) return txn;
  if (auto aborted = record_aborted(store, id); !aborted) return fail(aborted.error());
  return read_txn(store, id);
}

Result<TxnValue> txn_status(Store& store, const Id& txn) {
  auto lock = lock_txn(store, txn);
  return read_txn(store, txn);
}

Result<void> finish_txn(Store& store, const Id& id) {
  RootScope scope;
  auto lock = lock_txn(store, id);
  auto txn = read_txn(store, id);
  if (!txn && txn.error().code == wire::kTxnUnknown) return {};
  if (!txn) return fail(txn.error());
  if (txn->record.state == wire::TxnState::kPrepared) return fail(EBUSY);
  if (txn->record.state == wire::TxnState::kCommitted) {
    if (auto tidied = tidy_committed(store, *txn); !tidied) return tidied;
  }
  return remove_record(store, id);
}

Result<wire::EntryBody> mark_leaving(Store& store, const DirectoryPtr& dir, const std::string& name,
                                     const wire::MarkBody& body, wire::EntryBody& met, Leaving& other) {
  if (auto named = check_known_name(*dir, name); !named) return fail(named.error());
  if (body.txn.is_none() || body.authority.is_none()) return fail(EINVAL);
  auto lock = store.name_locks().name(dir->id(), name);
  auto entry = read_entry(store, *dir, name);
  if (!entry) return entry;
  met = *entry;
  const bool is_expected =
      body.expected.is_none() ? is_object(*entry) && !is_directory(*entry) : entry->object.id == body.expected;
  if (!is_expected || is_unsettled(store, *entry)) return fail(wire::kOtherId);
  if (entry->leaving) return entry->link.txn == body.txn ? entry : fail(wire::kLeaving);
  if (is_mere_copy(*entry)) return fail(ENOENT);
  auto object_lock = store.name_locks().object(entry->object.id);
  const auto mark = encode_leaving({dir->id(), body.txn, body.authority, name});
  RootScope scope;
  if (is_object(*entry) && is_directory(*entry)) {  // the rename may be refused; one that succeeds releases the ctime
    const auto home = store.directories().find(entry->object.id);
    if (!home) return fail(home.error());
    keep_ctime((*home)->fd());
  }
  auto set = set_xattr_at(dir->fd(), name.c_str(), kXattrLeaving, mark, XATTR_CREATE);
  if (!set && set.error().code == EEXIST) {
    // One mark an inode: that of another hard link's name is in the way for as long as it lasts.
    auto live = live_mark(store, dir->fd(), name, entry->object.id);
    if (!live) return fail(live.error());
    if (*live) {
      other = std::move(**live);
      return fail(EBUSY);
    }
    set = set_xattr_at(dir->fd(), name.c_str(), kXattrLeaving, mark);
  }
  if (!set) return fail(set.error());
  entry->leaving = 1;
  return entry;
}

Result<Id> unmark_leaving(Store& store, const DirectoryPtr& dir, const std::string& name, const wire::MarkBody& body) {
  if (auto named = check_known_name(*dir, name); !named) return fail(named.error());
  auto lock = store.name_locks().name(dir->id(), name);
  auto mark = read_leaving_at(dir->fd(), name.c_str(), dir->id());
  if (!mark && mark.error().code == ENOENT) return Id{};
  if (!mark) return fail(mark.error());
  if (!*mark || (*mark)->txn != body.txn) return Id{};
  if (auto removed = remove_xattr_at(dir->fd(), name.c_str(), kXattrLeaving); !removed) return fail(removed.error());
  // A stub has no id. Nor is one that cannot be read a failure: the mark has gone, and only a ctime is not recalled.
  return get_id_at(dir->fd(), name.c_str()).value_or(Id{});
}

Result<void> leave_name(Store& store, const DirectoryPtr& dir, const std::string& name, const wire::MarkBody& body,
                        const ChangeNote& note, wire::EntryBody& met) {
  if (auto named = check_known_name(*dir, name); !named) return named;
  EntriesGuard entries{{dir, true}};
  auto lock = store.name_locks().name(dir->id(), name);
  auto entry = read_entry(store, *dir, name);
  if (!entry && entry.error().code == ENOENT) return {};  // left before
  if (!entry) return fail(entry.error());
  // Another mark, or none: the name left before, and is somebody else's by now.
  if (!entry->leaving || entry->link.txn != body.txn) return {};
  met = *entry;
  auto object_lock = store.name_locks().object(entry->object.id);
  RootScope scope;
  // A home that says already that its name is a stub elsewhere is not counted: this was cut before, and the names
  // counted anew.
  const bool counts = is_directory(*entry) && !(is_object(*entry) && (entry->dir.role & wire::kRoleOffHash));
  note.begin({.object = entry->object.id, .counts = counts});
  if (!is_object(*entry) && !is_directory_at(dir->fd(), name)) {
    const auto stub = read_link_at(dir->fd(), name.c_str());
    if (!stub) return fail(stub.error());
    if (disk().unlinkat(dir->fd(), name.c_str(), 0) != 0) return fail_errno();
    if (*stub && !is_directory(*entry)) store.barriers().stub_left({dir->id(), name}, **stub);
  } else {
    if (is_directory(*entry)) {
      auto directory = store.directories().find(entry->object.id);
      if (!directory) return fail(directory.error());
      if (auto noted = note_off_hash(**directory, true); !noted) return noted;
    }
    const std::string parked = entry->object.id.hex();
    unique_fd object(openat(dir->fd(), name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    if (!object) return fail_errno();
    if (auto done = park(store, dir->fd(), name, parked); !done) return done;
    // After the name has gone: the other way round a kill would leave it alive.
    auto unmarked = remove_xattr(object.get(), kXattrLeaving);
    if (!unmarked && unmarked.error().code != ENODATA) return unmarked;
  }
  store.barriers().name_removed({dir->id(), name});
  if (auto counted = counts ? dir->count_subdirectory(-1) : Result<void>(); !counted) return counted;
  note.done();
  return {};
}

}  // namespace voldfs::store
