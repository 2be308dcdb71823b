#include <algorithm>
#include <cstring>

#include <spdlog/spdlog.h>

#include "dht/names/lost_subdirectories.h"
#include "dht/names/name_ops.h"
#include "dht/route/pager.h"
#include "dht/util/by_id.h"
#include "dht/route/lost_home.h"
#include "dht/names/name_wait.h"
#include "dht/names/object_path.h"
#include "dht/names/settle.h"
#include "dht/names/volume_remove.h"

// rmdir, whole or in phases.
namespace voldfs::dht {

namespace {

constexpr int kOrphanRoundsMax = 4;

wire::Request removal_request(wire::RemovePhase phase, const wire::DirRef& parent, std::string_view name,
                              const Id& victim, const Id& txn, uint32_t flags = 0) {
  return wire::Request(wire::Op::kRmdir, wire::RmdirBody{parent, victim, txn, phase, flags}, name);
}

// Everybody but home who may have a copy: whoever has names in it, and the backup.
std::vector<uint16_t> copies_of(const Namespace& ns, const wire::DirRecord& record, const Caller& caller) {
  std::vector<uint16_t> ordinals = ns.directories.holders_of(record, caller);
  if (record.backup != 0) ordinals.push_back(record.backup);  // perhaps twice, which Rpc::ask() puts right
  std::erase(ordinals, record.home);
  return ordinals;
}

// To all of the set at once. ENOTEMPTY of one wins over everything else. The backup's copy, when it is not in the set,
// holds no name and may be down. `gone`: what those of the set looked like last that had none either.
Result<void> ask_members(const Namespace& ns, const wire::DirRecord& record, const Id& txn, const Caller& caller,
                         std::vector<wire::DirAfter>& gone) {
  const auto make = [&](uint16_t) { return removal_request(wire::RemovePhase::kMember, {}, {}, record.id, txn); };
  std::vector<uint16_t> members = copies_of(ns, record, caller);
  const bool may_have_names = ns.topology.is_unclean(record.home) && !ns.topology.is_away(record.backup);
  const bool backup_alone = record.backup != 0 && !record.set.has(record.backup) && !may_have_names;
  if (backup_alone) std::erase(members, record.backup);
  Result<void> result;
  for (const Answer& answer : ns.rpc.ask(members, make, caller)) {
    const auto last = answer.reply.body<wire::EntryBody>();
    if (answer.status && last && last->attr.mode != 0 && record.set.has(answer.ordinal))
      gone.push_back({record.id, last->attr, 0, last->dir.times_change});
    if (answer.status || is_gone(answer.status.error())) continue;
    if (result || answer.status.error().code == ENOTEMPTY) result = answer.status;
  }
  return result;
}

// A phase at home, which wants the parent too where the name's entry goes. kDirRemoved, kDirAbsent: the victim is gone.
Result<void> ask_home(const Namespace& ns, wire::RemovePhase phase, const wire::DirRecord& victim,
                      const NodePtr& parent, std::string_view name, const Id& txn, const Caller& caller,
                      uint32_t flags = 0) {
  // Home itself knows whether the name is there, in any layout of the parent.
  const wire::Request request = removal_request(phase, by_id(parent->id()), name, victim.id, txn, flags);
  auto done = ns.directories.follow_home(victim.home, victim.id, request, caller);
  if (!done && done.error().code == wire::kDirAbsent && parent->record().home != victim.home &&
      !ns.topology.is_gone(victim.home)) {
    // A victim that was renamed lies on a brick that need not have its parent.
    if (auto made = ns.directories.make_skeleton(parent, victim.home, caller); !made) return made;
    done = ns.rpc.call(victim.home, request, caller);
  }
  return done ? Result<void>{} : fail(done.error());
}

Result<Entry> victim_entry(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& found,
                           const Caller& caller) {
  wire::EntryBody body = found.body;
  if (found.stub) {
    auto behind = object_behind(ns, dir, name, found, caller);
    if (!behind) return fail(behind.error());
    body = *behind;
  }
  return ns.cache.entry_from(body, dir, name, found.brick);
}

Result<void> park_all_orphans(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  const wire::DirRecord record = dir->record();
  std::vector<uint16_t> ordinals = copies_of(ns, record, caller);
  ordinals.push_back(record.home);
  for (const uint16_t ordinal : ordinals)
    if (auto parked = park_orphans(ns, dir, ordinal, caller); !parked) return parked;
  return {};
}

// From here on the set grows no more: whether it is empty on all of them. If not, it lives on.
Result<void> empty_members(const Namespace& ns, const wire::DirRecord& record, const Id& txn, const Caller& caller) {
  std::vector<wire::DirAfter> gone;
  const Result<void> empty = ask_members(ns, record, txn, caller, gone);
  if (empty) return {};
  if (auto back = cancel_removal(ns, record.id, txn, caller, gone); !back) return back;
  return empty;
}

// The end at home. `flags`: kNameIsHere, and of the name; then kDirRemoved if somebody else has been quicker.
Result<void> commit_removal(const Namespace& ns, const wire::DirRecord& record, const NodePtr& parent,
                            std::string_view name, const Id& txn, const Caller& caller, uint32_t flags) {
  auto done = ask_home(ns, wire::RemovePhase::kCommit, record, parent, name, txn, caller, flags);
  if (!done && (!is_gone(done.error()) || (flags && done.error().code == wire::kDirRemoved))) return done;
  drop_backup(ns, record, txn);
  return {};
}

// The same of one whose name takes part. Where it has been renamed since the removal began it lives on.
Result<void> commit_with_name(const Namespace& ns, const wire::DirRecord& record, const NodePtr& parent,
                              std::string_view name, const Id& txn, const Caller& caller) {
  auto done = commit_removal(ns, record, parent, name, txn, caller, wire::kNameIsHere);
  if (done || is_unknown(done.error())) return done;
  if (auto back = cancel_removal(ns, record.id, txn, caller); !back) return back;
  return done;
}

// The end of one whose name is a stub that has gone. Its brick may have kept us waiting for so long that somebody has
// taken the removal back: then it begins again. If something has been made in the directory since, that lives on, and
// under its name.
Result<void> finish_or_name_again(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                  const wire::Link& link, const NodePtr& victim, const Id& txn, const Caller& caller) {
  auto done = finish_removal(ns, victim, dir, name, txn, caller);
  for (Patience patience; !done && (done.error().code == wire::kTxnDecided || done.error().code == EBUSY);) {
    if (!wait_busy(patience, caller)) break;
    done = begin_removal(ns, victim, dir, name, txn, caller);
    if (done || is_gone(done.error())) done = finish_removal(ns, victim, dir, name, txn, caller);
  }
  if (done || is_unknown(done.error())) return done;
  if (auto back = cancel_removal(ns, victim->id(), txn, caller); !back) return back;
  ns.coherence.will_make(dir, name);  // a listing may have missed it meanwhile
  const auto named = ns.router.call_name(
      dir, name, IfAbsent::kMaterialize,
      [&](const wire::DirRef& ref) {
        return wire::Request(wire::Op::kStubMake, wire::StubBody{ref, link}, name);
      },
      caller);
  if (!named)
    spdlog::warn("nameless_directory dir={} name=\"{}\" error={} reason=\"its removal was taken back too late\"",
                 victim->id().hex(), name, named.error().code);
  ns.coherence.side_effect(dir);
  return done;
}

// One try. ENOTEMPTY may be due to orphans.
Result<void> remove_once(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& found,
                         const NodePtr& victim, const Caller& caller) {
  const Id txn = Id::random();
  if (auto begun = begin_removal(ns, victim, dir, name, txn, caller); !begun) return begun;
  if (found.stub) {  // the name's end is the commit; at home that is the name's own removal
    auto gone = ns.router.call_name(
        dir, name, IfAbsent::kNoEntry,
        [&](const wire::DirRef& ref) {
          return wire::Request(wire::Op::kUnlink, wire::UnlinkBody{ref, victim->id(), wire::kUnlinkStub, 0, {}}, name);
        },
        caller);
    if (!gone) {
      if (is_unknown(gone.error())) return fail(gone.error());
      if (auto back = cancel_removal(ns, victim->id(), txn, caller); !back) return back;
      return fail(gone.error());
    }
    return finish_or_name_again(ns, dir, name, found.body.link, victim, txn, caller);
  }
  return commit_with_name(ns, victim->record(), dir, name, txn, caller);
}

}  // namespace

void drop_backup(const Namespace& ns, const wire::DirRecord& record, const Id& txn) {
  const bool is_made = !ns.backups.forget(record.id);
  if (is_made && record.backup != 0 && !record.set.has(record.backup)) ns.backups.remove(record.backup, record.id, txn);
}

Result<void> begin_removal(const Namespace& ns, const NodePtr& victim, const NodePtr& parent, std::string_view name,
                           const Id& txn, const Caller& caller) {
  // Copies of a subdirectory do not hold up the removal unless its name is there.
  if (auto restored = restore_subdirectories(ns, victim, caller); !restored) return restored;
  if (auto begun = ask_home(ns, wire::RemovePhase::kBegin, victim->record(), parent, name, txn, caller); !begun)
    return begun;
  auto record = ns.directories.home_record(victim, caller);
  if (record) return empty_members(ns, *record, txn, caller);
  if (auto back = cancel_removal(ns, victim->id(), txn, caller); !back) return back;
  return fail(record.error());
}

Result<void> finish_removal(const Namespace& ns, const NodePtr& victim, const NodePtr& parent, std::string_view name,
                            const Id& txn, const Caller& caller) {
  return commit_removal(ns, victim->record(), parent, name, txn, caller, 0);
}

Result<void> cancel_removal(const Namespace& ns, const Id& victim, const Id& txn, const Caller& caller,
                            std::span<const wire::DirAfter> gone) {
  auto dir = ns.directories.find(victim, caller);
  if (!dir) return is_gone(dir.error()) ? Result<void>{} : fail(dir.error());
  const wire::DirRecord record = (*dir)->record();
  const auto make = [&](uint16_t) { return removal_request(wire::RemovePhase::kCancel, {}, {}, victim, txn); };
  // Home first: who removes it may live after all, and must not end it when a member takes names again.
  const wire::RmdirBody at_home{{}, victim, txn, wire::RemovePhase::kCancel, 0};
  const auto lives =
      ns.rpc.call(record.home, wire::Request(wire::Op::kRmdir, at_home, {}, {}, std::as_bytes(gone)), caller);
  if (!lives) return is_gone(lives.error()) ? Result<void>{} : fail(lives.error());
  Result<void> result;
  for (const Answer& answer : ns.rpc.ask(copies_of(ns, record, caller), make, caller))
    if (!answer.status && !is_gone(answer.status.error())) result = answer.status;
  return result;
}

Result<void> park_orphans(const Namespace& ns, const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  Pager<DirentView> pager(ns.rpc, ordinal, caller, by_id(dir->id()));
  while (pager.next()) {
    for (const DirentView& entry : pager.page()) {
      auto met = entry_at(ns, ordinal, dir->id(), entry.name, caller);
      if (!met && is_gone(met.error())) continue;
      if (!met) return fail(met.error());
      if (auto free = make_way(ns, ordinal, dir, entry.name, *met, {}, caller); !free)
        return free.error().code == EEXIST ? fail(ENOTEMPTY) : free;
    }
  }
  return pager.status();
}

namespace {

// What has not worked has to be looked at; what may have worked is not known.
Result<bool> look_unless_unknown(const Error& error) { return is_unknown(error) ? Result<bool>(fail(error)) : false; }

// Most directories are at home where their name is: the name's authority is asked without a look first, removes what it
// holds alone, begins with what others hold too, and refuses what needs more. False: look.
// `expected`: none, whatever the name leads to.
Result<bool> remove_at_once(const Namespace& ns, const NodePtr& dir, std::string_view name, const Id& expected,
                            const Caller& caller) {
  if (dir->record().epoch == 0 || ns.topology.is_any_unclean()) return false;
  const wire::DirRef parent{dir->id(), 0, dir->record().epoch, 0};  // before the brick is chosen
  const uint16_t ordinal = ns.topology.hashed(dir, name);
  if (ordinal == 0) return false;
  const Id txn = Id::random();
  const auto asked = ns.rpc.call(
      ordinal, removal_request(wire::RemovePhase::kWhole, parent, name, expected, txn, wire::kNameIsHere), caller);
  if (!asked) return look_unless_unknown(asked.error());
  const auto body = asked->body<wire::EntryBody>();
  if (!body) return fail(body.error());
  if (body->dir.state == wire::DirState::kRemoving) {
    if (auto empty = empty_members(ns, body->dir, txn, caller); !empty) return look_unless_unknown(empty.error());
    if (auto done = commit_with_name(ns, body->dir, dir, name, txn, caller); !done)
      return look_unless_unknown(done.error());
  } else {
    drop_backup(ns, body->dir, txn);
  }
  if (const NodePtr victim = ns.nodes.find(body->object.id)) {
    wire::Attr last = body->attr;
    last.nlink = 0;
    victim->set_removed(last);
  }
  return true;
}

}  // namespace

Result<void> remove_directory(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                              const Id& expected) {
  if (auto good = wire::check_name(name); !good) return good;
  const NameChange change(ns.coherence, dir, name);
  if (auto gone = remove_at_once(ns, dir, name, expected, caller); !gone) return fail(gone.error());
  else if (*gone) return {};
  Patience patience;
  Id removed_by_other;  // since it was looked at. The name may lead to another directory, and never have been missing
  for (int orphan_rounds = 0; orphan_rounds < kOrphanRoundsMax;) {
    auto found = resolve(ns, dir, name, caller);
    if (!found) return fail(found.error());
    if (found->is_other_than(expected)) return fail(ESTALE);
    if (!found->is_directory()) return fail(ENOTDIR);
    if (found->marked || !found->pending.is_none()) {
      if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return waited;
      continue;
    }
    auto entry = victim_entry(ns, dir, name, *found, caller);
    if (!entry && entry.error().code != ESTALE) return fail(entry.error());
    const NodePtr victim = entry ? entry->node : nullptr;
    auto removed = victim ? remove_once(ns, dir, name, *found, victim, caller) : fail(ENOENT);
    if (removed) {
      victim->set_removed(entry->attr);
      return {};
    }
    switch (removed.error().code) {
      case ENOTEMPTY:
        ++orphan_rounds;
        if (auto parked = park_all_orphans(ns, victim, caller); !parked) return parked;
        break;
      case wire::kDirRemoved:
      case wire::kDirAbsent:
      case EBUSY:  // somebody else has removed it or is at it, perhaps one who has died in it
        removed = ns.directories.revive(victim, victim->record().home, patience, caller);
        if (removed) break;
        if (removed.error().code != ENOENT) return removed;
        [[fallthrough]];
      case ENOENT:
        if (std::exchange(removed_by_other, found->object.id) == found->object.id) return fail(ENOENT);
        break;
      case EISDIR:  // a mover has put the directory in the place of its stub
      case wire::kLeaving:
      case wire::kOtherId:
      case wire::kTxnDecided:
      case wire::kStub:
        if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return waited;
        break;
      default: return removed;
    }
  }
  return fail(ENOTEMPTY);
}

// It may be that of a rename over the directory, which the authority of the directory's name decides: only when that
// has not committed, and never will, does the directory live on.
Result<void> end_abandoned_removal(const Namespace& ns, const NodePtr& dir, int64_t waited_ms, const Caller& caller) {
  if (waited_ms < ns.settle_after_ms.load(std::memory_order_relaxed)) return fail(EBUSY);
  const wire::DirRecord record = dir->record();
  const auto home =
      ns.directories.follow_home(record.home, record.id, wire::Request(wire::Op::kDirExport, by_id(record.id)), caller);
  if (!home) return is_gone(home.error()) ? Result<void>{} : fail(home.error());
  const auto parent = ns.directories.find(record.parent, caller);
  if (!parent) return fail(parent.error());
  const std::string name = home->name.empty() ? dir->name().name : home->name;  // empty: it lies outside of the tree
  const auto settled = settle(ns, ns.topology.hashed(*parent, name), record.txn, caller);
  if (settled || settled.error().code != wire::kTxnUnknown) return settled;
  return cancel_removal(ns, record.id, record.txn, caller);
}

}  // namespace voldfs::dht
