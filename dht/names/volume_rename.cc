#include <linux/fs.h>

#include <algorithm>
#include <optional>

#include "dht/names/ancestry.h"
#include "dht/names/name_ops.h"
#include "dht/names/name_wait.h"
#include "dht/names/object_path.h"
#include "dht/names/transaction.h"
#include "dht/names/volume_create.h"
#include "dht/names/volume_lookup.h"
#include "dht/names/volume_remove.h"
#include "dht/names/brick_sync.h"

namespace voldfs::dht {

namespace {

// One rename: what was asked, and at each try what the two names lead to.
struct Rename {
  const Namespace& ns;
  NodePtr from;
  std::string_view name;
  NodePtr to;
  std::string_view to_name;
  uint32_t flags;
  const Caller& caller;
  Id expected, expected_target;
  Resolved source{};
  Resolved target{};
  bool has_target = false;
  Renamed* renamed = nullptr;
  uint32_t from_epoch = 0, to_epoch = 0;

  // Call before the authorities are chosen. A brick then refuses the request if either layout has changed.
  void note_epochs() { from_epoch = from->record().epoch, to_epoch = to->record().epoch; }
  void note_done(const Id& moved, const Id& replaced) const {
    if (renamed) *renamed = {moved, exchange() ? replaced : Id{}};
  }
  bool exchange() const { return flags & RENAME_EXCHANGE; }
  bool moves_directory() const { return source.is_directory() || (exchange() && has_target && target.is_directory()); }
};

// What makes a try start over: a name leads elsewhere than it did, or somebody else works on it.
bool is_conflict(const Error& error) {
  switch (error.code) {
    case EAGAIN:
    case EBUSY:
    case wire::kLeaving:
    case wire::kOtherId:
    case wire::kStub:
    case wire::kEpochOld:
    case wire::kTxnDecided:
    case wire::kDirRemoved: return true;
    default: return false;
  }
}

// The old name's authority does not have it, and may have lost its stub: a lookup searches the other bricks.
bool may_have_lost_name(const Rename& rename, const Error& error) {
  return error.code == ENOENT && rename.ns.topology.is_unclean(rename.ns.topology.hashed(rename.from, rename.name));
}

// `fresh`: what was remembered has turned out to be old.
Result<Resolved> look_at(Rename& rename, const NodePtr& dir, std::string_view name, bool fresh) {
  if (!fresh)
    if (auto known = rename.ns.cache.recent_names.find(rename.ns.coherence.grants(), dir, name))
      return *known ? Result<Resolved>(**known) : fail(ENOENT);
  return resolve(rename.ns, dir, name, rename.caller);
}

Result<void> look(Rename& rename, bool fresh) {
  auto source = look_at(rename, rename.from, rename.name, fresh);
  if (!source) return fail(source.error());
  rename.source = *source;
  auto target = look_at(rename, rename.to, rename.to_name, fresh);
  if (!target && target.error().code != ENOENT) return fail(target.error());
  rename.has_target = target.has_value();
  rename.target = target.value_or(Resolved{});
  return {};
}

// Both names must be out of other transactions. EAGAIN: one was in what another rename had left, and is to be looked at
// again.
Result<void> settle_names(Rename& rename) {
  if (rename.source.marked || (rename.has_target && rename.target.marked)) return fail(EBUSY);
  for (const Resolved* name : {&rename.source, &rename.target}) {
    if (name->pending.is_none()) continue;
    if (auto done = settle(rename.ns, name->authority, name->pending, rename.caller);
        !done && done.error().code != wire::kTxnUnknown)
      return done;
    return fail(EAGAIN);
  }
  return {};
}

Result<void> check(const Rename& rename) {
  if (rename.source.is_other_than(rename.expected)) return fail(ESTALE);
  if (!rename.has_target && !rename.expected_target.is_none()) return fail(ESTALE);
  if (!rename.has_target) return rename.exchange() ? fail(ENOENT) : Result<void>{};
  if (rename.flags & RENAME_NOREPLACE) return fail(EEXIST);
  if (rename.target.is_other_than(rename.expected_target)) return fail(ESTALE);
  if (rename.exchange()) return {};
  if (rename.source.is_directory() && !rename.target.is_directory()) return fail(ENOTDIR);
  if (!rename.source.is_directory() && rename.target.is_directory()) return fail(EISDIR);
  return {};
}

// A brick's file system guards an immutable or append-only file, but not a stub of it, and a transaction is decided
// before the file is touched. EPERM. Returns the links of a stub's file; 0: not known, or no such stub.
Result<uint32_t> check_unprotected(const Rename& rename, const NodePtr& dir, std::string_view name,
                                   const Resolved& found) {
  if (!found.stub || found.type != wire::ObjectType::kFile) return 0;
  const auto check = [](const wire::Attr& attr) {
    return attr.flags & wire::kAttrProtected ? fail(EPERM) : Result<uint32_t>(attr.nlink);
  };
  if (const NodePtr node = rename.ns.nodes.find(found.object.id))
    if (const auto known = rename.ns.cache.entries.attr(node)) return check(known->attr);
  const auto there = object_behind(rename.ns, dir, name, found, unless_down(rename.caller));
  if (there) return check(there->attr);
  // Names do not wait for the brick of their file.
  return there.error().code == ESTALE || there.error().code == EHOSTDOWN ? Result<uint32_t>(0) : fail(there.error());
}

// EAGAIN: it has been removed since the name was looked at.
Result<Entry> directory_at(const Rename& rename, const NodePtr& dir, std::string_view name, const Resolved& found) {
  wire::EntryBody body = found.body;
  if (found.stub) {
    auto behind = object_behind(rename.ns, dir, name, found, rename.caller);
    if (!behind) return fail(behind.error().code == ESTALE ? EAGAIN : behind.error().code);
    body = *behind;
  }
  return rename.ns.cache.entry_from(body, nullptr, {}, found.brick);
}

wire::Request rename_request(const Rename& rename, const wire::DirRef& from, const Id& expected,
                             const Id& expected_target) {
  wire::RenameBody body{};
  body.from = from;
  body.to = dir_ref(rename.to);
  body.from.epoch = rename.from_epoch;
  body.to.epoch = rename.to_epoch;
  body.expected = expected;
  body.expected_target = expected_target;
  body.flags = rename.flags;
  return wire::Request(wire::Op::kRename, body, rename.name, rename.to_name);
}

// kDirAbsent may be of either directory.
Result<wire::RenameReply> send_rename(const Rename& rename, uint16_t ordinal, const Id& expected,
                                      const Id& expected_target) {
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    if (!rename.to->record().set.has(ordinal))  // as in call_dir()
      if (auto made = rename.ns.directories.materialize(rename.to, ordinal, rename.caller); !made)
        return fail(made.error());
    wire::Reply refusal;
    auto reply = rename.ns.rpc.call(ordinal, rename_request(rename, dir_ref(rename.from), expected, expected_target),
                                    rename.caller, &refusal);
    if (reply) return reply->body<wire::RenameReply>();
    const int code = reply.error().code;
    if (code != wire::kDirAbsent && code != wire::kDirBehind && code != wire::kEpochOld) return fail(reply.error());
    for (const NodePtr& dir : {rename.from, rename.to}) {
      Result<void> mended;
      if (code == wire::kEpochOld) mended = rename.ns.directories.learn_epoch(dir, ordinal, refusal, rename.caller);
      else if (code == wire::kDirBehind) mended = rename.ns.directories.refresh(dir, {ordinal}, rename.caller);
      else if (dir->record().home == ordinal) continue;
      else mended = rename.ns.directories.materialize(dir, ordinal, rename.caller);
      if (!mended) return fail(mended.error());
    }
    if (code == wire::kEpochOld) return fail(EBUSY);  // the authorities may be others now
  }
  return fail(EIO);
}

// After the change on the disk: what the mount knows, and the copies' paths.
void note_moved(const Rename& rename, const wire::EntryBody& moved, const NodePtr& to, std::string_view name) {
  if (moved.kind != wire::EntryKind::kObject) return;
  if (moved.type != wire::ObjectType::kDirectory) {
    if (NodePtr node = rename.ns.nodes.find(moved.object.id)) node->set_name(to, name);
    return;
  }
  auto entry = rename.ns.cache.entry_from(moved, to, name, moved.dir.home);
  if (!entry) return;
  rename.ns.directories.move_copies(moved, to, name, Id{}, true, rename.caller);
  rename.ns.coherence.directory_moved(entry->node);
}

// The same after a transaction.
void note_name(const Rename& rename, const Id& object, const NodePtr& to, std::string_view name) {
  const NodePtr node = rename.ns.nodes.find(object);
  if (!node) return;
  node->set_name(to, name);
  if (node->is_directory()) rename.ns.coherence.directory_moved(node);
}

// A directory that gave way shows its end to those who have it open.
void note_replaced(const Rename& rename, const wire::EntryBody& replaced) {
  note_unlinked(rename.ns, replaced);
  if (replaced.kind != wire::EntryKind::kObject || replaced.type != wire::ObjectType::kDirectory) return;
  drop_backup(rename.ns, replaced.dir, Id::random());
  if (const NodePtr node = rename.ns.nodes.find(replaced.object.id)) node->set_removed(replaced.attr);
}

// Whether one request will do, as a local rename(2): both names have one authority, and it has the objects. A directory
// that is to be replaced must be its alone, for others are to be asked whether it is empty there.
bool is_here(const Rename& rename) {
  if (rename.source.authority != rename.ns.topology.hashed(rename.to, rename.to_name) || rename.source.stub)
    return false;
  if (!rename.has_target) return true;
  if (rename.target.stub) return false;
  wire::BrickSet others = rename.target.body.dir.set;
  others.remove(rename.target.authority);
  return rename.exchange() || std::ranges::all_of(others.bits, [](uint8_t bits) { return bits == 0; });
}

Result<void> rename_here(Rename& rename) {
  auto reply = send_rename(rename, rename.source.authority, rename.source.object.id,
                           rename.has_target ? rename.target.object.id : Id{});
  if (!reply) return fail(reply.error());
  rename.note_done(rename.source.object.id, rename.target.object.id);
  note_moved(rename, reply->moved, rename.to, rename.to_name);
  if (rename.exchange()) note_moved(rename, reply->replaced, rename.from, rename.name);
  else note_replaced(rename, reply->replaced);
  return {};
}

// Two authorities, an object that others hold, or another parent for a directory: a transaction at the new name's
// authority. `first`: nobody has been in the way so far, and it is tried in one request less.
Result<void> rename_across(Rename& rename, const std::optional<TreeLock>& lock, bool first) {
  Transaction txn(rename.ns, rename.exchange() ? wire::TxnKind::kExchange : wire::TxnKind::kRename, rename.to,
                  rename.to_name, link_to(rename.ns, rename.source), rename.caller);
  txn.set_from(rename.from, rename.name);
  if (rename.has_target) txn.set_replaced(link_to(rename.ns, rename.target));
  const bool replaces_directory = rename.has_target && rename.target.is_directory() && !rename.exchange();
  // Not under the lock, the age of which counts: who decides at once may have to wait for the new parent.
  const bool at_once = first && !lock && !rename.exchange() && !replaces_directory;
  if (!at_once)
    if (auto prepared = txn.prepare(); !prepared) return prepared;
  Entry victim;
  if (replaces_directory) {
    auto found = directory_at(rename, rename.to, rename.to_name, rename.target);
    if (!found) return fail(found.error());
    victim = *found;
    if (auto begun = begin_removal(rename.ns, victim.node, rename.to, rename.to_name, txn.id(), rename.caller); !begun)
      return is_gone(begun.error()) ? fail(EAGAIN) : begun;  // removed or replaced since the look
  }
  if (auto marked = txn.mark(); !marked) return marked;
  if (lock && rename.exchange() && rename.target.is_directory())
    if (auto marked = txn.mark_new_name(); !marked) return marked;
  if (rename.exchange() || replaces_directory)
    if (auto synced = txn.sync(); !synced) return synced;
  if (lock)
    if (auto safe = lock->check_fresh(); !safe) return safe;
  if (auto committed = at_once ? txn.decide() : txn.commit(); !committed) return committed;
  txn.finish();
  rename.note_done(rename.source.object.id, rename.target.object.id);
  if (victim.node) victim.node->set_removed(victim.attr);
  note_name(rename, rename.source.object.id, rename.to, rename.to_name);
  if (rename.exchange()) note_name(rename, rename.target.object.id, rename.from, rename.name);
  return {};
}

// Whether the name has led to the same all the time, as far as two looks can tell.
bool is_unchanged(const Resolved& before, const Resolved& now) {
  return before.object.id == now.object.id && before.body.link.txn == now.body.link.txn;
}

// For an answer that follows from the look alone, and that no brick checks. The names were looked at one after the
// other: a file that another mount has moved in between seems to have both. EAGAIN: one of them has changed.
Result<void> confirm_look(const Rename& rename) {
  Rename again = rename;
  if (auto known = look(again, true); !known) return known;
  const bool holds = is_unchanged(rename.source, again.source) && is_unchanged(rename.target, again.target);
  return holds ? Result<void>{} : fail(EAGAIN);
}

Result<void> rename_once(Rename& rename, bool first) {
  rename.note_epochs();
  if (auto known = look(rename, !first); !known) return known;
  const auto good = check(rename);
  const bool is_one_file = rename.source.object.id == rename.target.object.id;  // both names stay: rename(2)
  if (!good || is_one_file) return confirm_look(rename).and_then([&] { return good; });
  if (auto settled = settle_names(rename); !settled) return settled;
  if (auto free = check_unprotected(rename, rename.from, rename.name, rename.source); !free) return fail(free.error());
  const auto links = check_unprotected(rename, rename.to, rename.to_name, rename.target);
  if (!links) return fail(links.error());
  if (*links > 1) {  // the file's other names may not be durable yet
    auto synced = sync_bricks(rename.ns.rpc, {rename.target.brick}, unless_down(rename.caller), rename.target.object.id);
    if (!synced && synced.error().code != EHOSTDOWN) return synced;
  }

  std::optional<TreeLock> lock;
  if (rename.moves_directory() && rename.from != rename.to) {
    lock.emplace(rename.ns, rename.caller);
    if (auto held = lock->acquire(); !held) return held;
    if (auto apart = check_not_below(rename.ns, rename.source.object.id, rename.to, rename.caller); !apart)
      return apart;
    if (rename.exchange())
      if (auto apart = check_not_below(rename.ns, rename.target.object.id, rename.from, rename.caller); !apart)
        return apart;
  }
  // What the lock protects is done by a transaction: who has the lock next sees its mark, and ends it.
  return !lock && is_here(rename) ? rename_here(rename) : rename_across(rename, lock, first);
}

// Whatever file the old name leads to, to a name that is missing.
Result<bool> rename_across_at_once(Rename& rename) {
  const auto target = rename.ns.cache.recent_names.find(rename.ns.coherence.grants(), rename.to, rename.to_name);
  if (!target || *target) return false;
  Transaction txn(rename.ns, wire::TxnKind::kRename, rename.to, rename.to_name, {}, rename.caller);
  txn.set_from(rename.from, rename.name);
  auto done = txn.mark();
  if (done) done = txn.decide();
  if (!done && (is_conflict(done.error()) || done.error().code == ENOENT || done.error().code == EEXIST)) return false;
  if (!done) return fail(done.error());
  txn.finish();
  rename.note_done(txn.object(), {});
  note_name(rename, txn.object(), rename.to, rename.to_name);
  return true;
}

// Most renames are of a file: bricks are asked without a look first, and refuse what needs more. Often both names have
// one authority (the rule of temporary names sees to that).
Result<bool> rename_at_once(Rename& rename) {
  if (!rename.expected.is_none() || !rename.expected_target.is_none()) return false;
  if (rename.exchange() || rename.from->record().epoch == 0 || rename.to->record().epoch == 0) return false;
  rename.note_epochs();
  const uint16_t ordinal = rename.ns.topology.hashed(rename.from, rename.name);
  if (ordinal == 0 || rename.ns.topology.is_gone(ordinal)) return false;
  if (ordinal != rename.ns.topology.hashed(rename.to, rename.to_name)) return rename_across_at_once(rename);
  auto reply = send_rename(rename, ordinal, {}, {});
  if (reply) {
    rename.note_done(reply->moved.object.id, {});
    note_moved(rename, reply->moved, rename.to, rename.to_name);
    note_replaced(rename, reply->replaced);
    return true;
  }
  if (is_conflict(reply.error()) || reply.error().code == ENOTEMPTY) return false;
  if (may_have_lost_name(rename, reply.error())) return false;
  return fail(reply.error());
}

}  // namespace

Result<void> rename_entry(const Namespace& ns, const NodePtr& from, std::string_view name, const NodePtr& to,
                          std::string_view to_name, uint32_t flags, const Caller& caller, const Id& expected,
                          const Id& expected_target, Renamed* renamed) {
  if (flags & ~static_cast<uint32_t>(RENAME_NOREPLACE | RENAME_EXCHANGE)) return fail(EINVAL);
  if (flags == (RENAME_NOREPLACE | RENAME_EXCHANGE)) return fail(EINVAL);
  if (auto good = wire::check_name(name); !good) return good;
  if (auto good = wire::check_name(to_name); !good) return good;
  to->directory().names.will_have(to_name);
  Rename rename{ns, from, name, to, to_name, flags, caller, expected, expected_target};
  rename.renamed = renamed;
  const NameChange old_name(ns.coherence, from, name), new_name(ns.coherence, to, to_name);
  if (auto done = rename_at_once(rename); !done) return fail(done.error());
  else if (*done) return {};

  Patience patience;
  for (int tries = 0; !patience.is_over(); ++tries) {
    auto done = rename_once(rename, tries == 0);
    if (!done && tries == 0 && may_have_lost_name(rename, done.error())) continue;
    if (done || !(is_conflict(done.error()) || done.error().code == ENOTEMPTY)) return done;
    if (done.error().code == EAGAIN) continue;
    if (done.error().code == ENOTEMPTY) {
      // Perhaps only of what no name leads to.
      if (!rename.has_target || tries > 1) return done;
      auto victim = directory_at(rename, to, to_name, rename.target);
      if (!victim && victim.error().code == EAGAIN) continue;
      if (!victim) return fail(victim.error());
      for (const uint16_t ordinal : ns.directories.holders_of(victim->node->record(), caller))
        if (auto parked = park_orphans(ns, victim->node, ordinal, caller); !parked) return parked;
      continue;
    }
    if (done.error().code == EBUSY && rename.has_target && rename.target.is_directory()) {
      // Perhaps somebody else removes it, who may have died in it.
      const NodePtr victim = ns.nodes.find(rename.target.object.id);
      if (victim)
        if (auto lives = ns.directories.revive(victim, victim->record().home, patience, caller);
            !lives && lives.error().code != ENOENT)
          return lives;
    }
    if (done.error().code == wire::kDirRemoved) {
      for (const NodePtr& dir : {from, to})
        if (auto lives = ns.directories.revive(dir, dir->record().home, patience, caller); !lives) return lives;
    }
    if (auto waited = wait_for_name(ns, from, name, patience, caller); !waited) return waited;
    if (auto waited = wait_for_name(ns, to, to_name, patience, caller); !waited) return waited;
  }
  return fail(EBUSY);
}

}  // namespace voldfs::dht
