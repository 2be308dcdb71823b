#include "dht/names/settle.h"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <utility>

#include <spdlog/spdlog.h>

#include "brick/wire/barriers.h"
#include "brick/wire/exchange.h"
#include "brick/wire/frame.h"
#include "dht/names/name_mend.h"
#include "dht/names/brick_sync.h"
#include "dht/util/by_id.h"
#include "dht/names/object_path.h"
#include "dht/names/volume_lookup.h"
#include "dht/names/volume_remove.h"

namespace voldfs::dht {

namespace {

uint64_t now_ms() {
  using namespace std::chrono;
  return static_cast<uint64_t>(duration_cast<milliseconds>(system_clock::now().time_since_epoch()).count());
}

// What a step of cleanup may meet when it, or somebody else's, has been done before.
bool is_done_already(const Error& error) {
  switch (error.code) {
    case ENOENT:
    case ESTALE:
    case wire::kOtherId:
    case wire::kDirAbsent:
    case wire::kDirRemoved:
    case wire::kStaleHandle:
    case wire::kTxnUnknown: return true;
    default: return false;
  }
}

bool makes_name(const Txn& txn) {
  return txn.record.kind == wire::TxnKind::kLink || txn.record.kind == wire::TxnKind::kPlace;
}

Result<void> done_or(const Result<wire::Reply>& reply) {
  if (reply || is_done_already(reply.error())) return {};
  return fail(reply.error());
}

wire::Request txn_request(wire::Op op, const Id& txn, wire::TxnState state = wire::TxnState{}) {
  wire::TxnRef ref{};
  ref.txn = txn;
  ref.state = state;
  return wire::Request(op, ref);
}

Result<Txn> txn_from(uint16_t authority, wire::Reply& reply) {
  auto record = reply.body<wire::TxnRecord>();
  if (!record) return fail(record.error());
  return Txn{authority, *record, reply.name, reply.name2};
}

// This mount may have changed directories and files for another one, in a call that is refused in the end or is about
// something else: the application expects no change then, and no brick recalls a mount's own. Before the record goes,
// for until then the driver repeats each step, and has that recalled.
void report_side_effects(const Namespace& ns, const wire::TxnRecord& txn) {
  for (const Id& id : {txn.from.dir, txn.to.dir, txn.object.object, txn.replaced.object})
    if (const NodePtr node = ns.nodes.find(id)) ns.coherence.side_effect(node);
}

Result<void> finish(const Namespace& ns, const Txn& txn, const Caller& caller) {
  report_side_effects(ns, txn.record);
  return done_or(ns.rpc.call(txn.authority, txn_request(wire::Op::kTxnFinish, txn.record.txn), caller));
}

}  // namespace

Result<void> sync_participants(const Namespace& ns, const Txn& txn, const Caller& caller) {
  if (ns.topology.all_ordinals().size() == 1) return {};
  std::vector<uint16_t> bricks;
  for (const Id& brick : {txn.record.from.brick, txn.record.to.brick, txn.record.object.brick, txn.record.replaced.brick})
    bricks.push_back(ns.topology.ordinal_of(brick));
  const auto synced = sync_bricks(ns.rpc, std::move(bricks), unless_down(caller));
  return synced || synced.error().code == EHOSTDOWN ? Result<void>{} : synced;
}

void forget_later(const Namespace& ns, const Txn& txn) { ns.finished_txns.add(txn.authority, txn.record.txn); }

namespace {

wire::Request mark_request(wire::Op op, const wire::DirRef& dir, const Id& txn, const Id& authority, const Id& expected,
                           std::string_view name) {
  return wire::Request(op, wire::MarkBody{dir, txn, authority, expected}, name);
}

// Links and placements put their file at a name's path before they commit. Those that the committed transaction has
// overtaken must be aborted before their file makes way: the name may be free again when their commit comes, and would
// lead to a file that has no link for it.
Result<void> abort_makers(const Namespace& ns, const Txn& committed, const Caller& caller) {
  const auto others = transactions_at(ns, committed.authority, caller);
  if (!others) return fail(others.error());
  for (const Txn& other : *others) {
    const bool is_of_name = other.record.to.dir == committed.record.to.dir && other.new_name == committed.new_name;
    if (!is_of_name || !makes_name(other) || other.record.state != wire::TxnState::kPrepared) continue;
    // The decision alone: its driver cleans up, on a brick that may be down.
    const wire::Request abort = txn_request(wire::Op::kTxnAbort, other.record.txn, wire::TxnState::kAborted);
    if (auto aborted = done_or(ns.rpc.call(other.authority, abort, caller)); !aborted) return aborted;
  }
  return {};
}

// Brings an object's file to the path of its name. On a brick that is not the name's authority no name leads to what
// else may lie there (a file whose stub has gone, a directory under its former path): it makes way.
Result<wire::Reply> call_settle(const Namespace& ns, uint16_t brick, const NodePtr& to, const wire::SettleBody& body,
                                const Txn& txn, const Caller& caller) {
  const auto make = [&](const wire::DirRef&) {
    return wire::Request(wire::Op::kSettle, body, txn.old_name, txn.new_name);
  };
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    wire::Reply refusal;
    auto settled = ns.router.call_dir(brick, to, IfAbsent::kMaterialize, make, caller, &refusal);
    if (settled || settled.error().code != wire::kOtherId || brick == ns.topology.hashed(to, txn.new_name))
      return settled;
    const auto met = refusal.body<wire::EntryBody>();
    if (!met) return fail(met.error());
    const auto free = abort_makers(ns, txn, caller).and_then([&] {
      const bool may_have_lost_name = ns.topology.is_unclean(brick) && met->attr.nlink == 1;
      return may_have_lost_name ? set_aside(ns, to, txn.new_name, {brick, *met}, caller)
                                : ns.directories.park(brick, to, txn.new_name, *met, caller);
    });
    if (!free && !is_done_already(free.error()) && free.error().code != wire::kTxnDecided)
      return fail(free.error());
  }
  return fail(EBUSY);
}

// The file's physical place follows its name. From then on it is found by path too. True: the old name has gone with
// it.
Result<bool> settle_file(const Namespace& ns, const Txn& txn, const NodePtr& to, const Caller& caller) {
  const uint16_t brick = ns.topology.ordinal_of(txn.record.object.brick);
  wire::SettleBody body{};
  body.object = {txn.record.object.object, txn.record.object.handle};
  body.from_dir = txn.record.from.dir;
  body.to_dir = to->id();
  body.replaced = txn.record.replaced.object;  // also on another brick: the file is to be written soon then
  body.txn = txn.record.txn;
  const auto settled = call_settle(ns, brick, to, body, txn, caller);
  if (auto done = done_or(settled); !done) return fail(done.error());
  const auto entry = settled ? settled->body<wire::EntryBody>() : fail(ENOENT);
  return entry && wire::old_name_went(*entry);
}

// The object that a name led to before goes where it is, if that is not where the commit took it away.
Result<void> remove_replaced(const Namespace& ns, const Txn& txn, const NodePtr& to, const Caller& caller) {
  const wire::Link& replaced = txn.record.replaced;
  if (replaced.object.is_none()) return {};
  if (replaced.type == wire::ObjectType::kDirectory) {
    auto victim = ns.directories.find(replaced.object, caller);
    if (!victim) return is_done_already(victim.error()) ? Result<void>{} : fail(victim.error());
    auto gone = finish_removal(ns, *victim, to, txn.new_name, txn.record.txn, caller);
    if (gone || gone.error().code != wire::kTxnDecided) return gone;
    // Who waited for it has taken the removal back: home did not lie under its name, and so he asked another brick
    // whether it was decided.
    gone = begin_removal(ns, *victim, to, txn.new_name, txn.record.txn, caller);
    if (gone) return finish_removal(ns, *victim, to, txn.new_name, txn.record.txn, caller);
    if (gone.error().code != ENOTEMPTY) return is_done_already(gone.error()) ? Result<void>{} : gone;
    spdlog::warn("nameless_directory dir={} reason=\"something has been made in it since it was replaced\"",
                 replaced.object.hex());
    return {};
  }
  const uint16_t brick = ns.topology.ordinal_of(replaced.brick);
  const uint32_t replaced_at = txn.authority | uint32_t{ns.topology.ordinal_of(txn.record.object.brick)} << 16;
  Result<void> gone;
  if (brick != txn.authority)
    gone = remove_object(ns, brick, to, txn.new_name, {replaced.object, replaced.handle}, replaced.txn, caller, replaced_at);
  ns.replaced_files.add(brick, {replaced.object, txn.begun_ms});
  return gone || is_done_already(gone.error()) ? Result<void>{} : gone;
}

// The mark and what carries it: a stub goes; an object that was here has gone to its new place before.
Result<void> leave(const Namespace& ns, const NodePtr& from, const Txn& txn, const Caller& caller) {
  const uint16_t brick = ns.topology.ordinal_of(txn.record.from.brick);
  return done_or(ns.router.call_dir(
      brick, from, IfAbsent::kNoEntry,
      [&](const wire::DirRef& ref) {
        return mark_request(wire::Op::kTxnLeave, ref, txn.record.txn, txn.record.to.brick, txn.record.object.object,
                            txn.old_name);
      },
      caller));
}

// A power cut may have brought the record back, or undone what the file's brick did before the rename.
Result<bool> is_in_doubt(const Namespace& ns, const Txn& txn, const Caller& caller) {
  if (txn.record.flags & wire::kTxnRecovered) return true;
  if (!txn.overdue(ns)) return false;
  const uint16_t brick = ns.topology.ordinal_of(txn.record.object.brick);
  const auto there = entry_at(ns, brick, txn.record.to.dir, txn.new_name, caller);
  if (!there && !is_gone(there.error())) return fail(there.error());
  const auto is_of_rename = [&](const Id& id) { return id == txn.record.object.object || id == txn.record.replaced.object; };
  return ns.topology.is_unclean(brick) && there && !is_of_rename(there->object.id);
}

// Such a rename of a file displaces nothing, because the names may have changed since. mend_name() sorts out the rest.
Result<void> finish_in_doubt(const Namespace& ns, const Txn& txn, const NodePtr& from, const NodePtr& to,
                             const Caller& caller) {
  const auto old = from ? entry_at(ns, ns.topology.ordinal_of(txn.record.from.brick), from->id(), txn.old_name, caller)
                        : fail(ENOENT);
  if (!old && !is_gone(old.error())) return fail(old.error());
  if (!old || !old->leaving || old->link.txn != txn.record.txn) return finish(ns, txn, caller);

  auto placed = ask_all(ns, to, txn.new_name, ns.rpc.present_ordinals(caller), caller);
  if (!placed) return fail(placed.error());
  std::erase_if(*placed, [](const Part& part) { return part.body.kind != wire::EntryKind::kObject; });
  const auto is_moved = [&](const Part& part) { return part.body.object.id == txn.record.object.object; };
  const auto done = placed->empty() || std::ranges::any_of(*placed, is_moved)
                        ? settle_file(ns, txn, to, caller).and_then([&](bool) { return leave(ns, from, txn, caller); })
                        : unmark(ns, from, txn.old_name, txn.authority, txn.record.txn, caller);
  return done ? finish(ns, txn, caller) : done;
}

// Each step is durable before the next one, so that a power cut does no more than a kill.
Result<void> finish_directory_move(const Namespace& ns, const Txn& txn, const NodePtr& from, const NodePtr& to,
                                   const Caller& caller) {
  if (auto synced = sync_participants(ns, txn, caller); !synced) return synced;
  if (auto done = remove_replaced(ns, txn, to, caller); !done) return done;
  if (auto done = ns.directories.move_directory(txn.record.object.object, to, txn.new_name, txn.record.txn, caller);
      !done && !is_done_already(done.error()))
    return done;
  if (from)
    if (auto done = leave(ns, from, txn, caller); !done) return done;
  return sync_participants(ns, txn, caller);
}

// The record of a directory's move or of an exchange must not come back after its names have changed again.
Result<void> finish_durably(const Namespace& ns, const Txn& txn, const Caller& caller) {
  if (auto done = finish(ns, txn, caller); !done) return done;
  return sync_bricks(ns.rpc, {txn.authority}, caller);
}

Result<void> finish_rename(const Namespace& ns, const Txn& txn, const Caller& caller, Record record) {
  auto from = ns.directories.find(txn.record.from.dir, caller);
  auto to = ns.directories.find(txn.record.to.dir, caller);
  // A parent that is gone took its names along; what is left is to forget the transaction.
  if (!to) return to.error().code == ENOENT ? finish(ns, txn, caller) : fail(to.error());
  if (!from && from.error().code != ENOENT) return fail(from.error());
  if (txn.record.object.type == wire::ObjectType::kDirectory) {
    const auto moved = finish_directory_move(ns, txn, from.value_or(nullptr), *to, caller);
    const bool may_stay = record == Record::kStays && ns.topology.all_ordinals().size() == 1;
    return !moved || may_stay ? moved : finish_durably(ns, txn, caller);
  }
  const auto in_doubt = record == Record::kGoes ? is_in_doubt(ns, txn, caller) : false;  // not for its driver
  if (!in_doubt) return fail(in_doubt.error());
  if (*in_doubt) return finish_in_doubt(ns, txn, from.value_or(nullptr), *to, caller);

  // What was replaced goes first where it is in the way; last where another brick has it, for which the old name does
  // not wait.
  const bool is_in_the_way = txn.record.replaced.brick == txn.record.object.brick;
  if (is_in_the_way)
    if (auto done = remove_replaced(ns, txn, *to, caller); !done) return done;
  const auto has_left = settle_file(ns, txn, *to, caller);
  if (!has_left) return fail(has_left.error());
  if (from && !*has_left)
    if (auto done = leave(ns, *from, txn, caller); !done) return done;
  if (!is_in_the_way)
    if (auto done = remove_replaced(ns, txn, *to, caller); !done) return done;
  return record == Record::kGoes ? finish(ns, txn, caller) : Result<void>{};
}

// --- Exchange -----------------------------------------------------------------------------------------------

// The record of the other name's authority, from this one's.
Txn mirror_of(const Namespace& ns, const Txn& txn) {
  Txn other;
  other.authority = ns.topology.ordinal_of(txn.record.from.brick);
  other.record = mirrored(txn.record);
  other.old_name = txn.new_name;
  other.new_name = txn.old_name;
  return other;
}

// An object of an exchange to the path of its new name. `is_parked`: a file waits in .voldfs/parked, and a link of it
// that lies under its old name is a later one.
Result<void> settle_exchanged(const Namespace& ns, const Txn& txn, const NodePtr& to, bool is_parked,
                              const Caller& caller) {
  if (txn.record.object.type == wire::ObjectType::kDirectory) {
    const auto moved =
        ns.directories.move_directory(txn.record.object.object, to, txn.new_name, txn.record.txn, caller);
    return moved || is_done_already(moved.error()) ? Result<void>{} : moved;
  }
  wire::SettleBody body{};
  body.object = {txn.record.object.object, txn.record.object.handle};
  if (!is_parked) body.from_dir = txn.record.from.dir;
  body.to_dir = to->id();
  body.txn = txn.record.txn;
  return done_or(call_settle(ns, ns.topology.ordinal_of(txn.record.object.brick), to, body, txn, caller));
}

// The file that has had the new name goes into .voldfs/parked, unless the commit has put it there.
Result<void> step_aside(const Namespace& ns, const Txn& txn, const Caller& caller) {
  const wire::Link& second = txn.record.replaced;
  if (second.type == wire::ObjectType::kDirectory || second.brick == txn.record.to.brick) return {};
  const wire::UnlinkBody body{by_id(txn.record.to.dir), second.object, wire::kParkLedTo, 0, txn.record.txn};
  return done_or(
      ns.rpc.call(ns.topology.ordinal_of(second.brick), wire::Request(wire::Op::kPark, body, txn.new_name), caller));
}

// Neither object comes to its name before the other has left that path, on whichever brick: at its authority it takes
// the place of the pending stub, and from then on others may change the name, and clear its path. `from`, `to`: null if
// that directory is gone, which has taken its own name along and not the other.
Result<void> settle_both(const Namespace& ns, const Txn& txn, const Txn& other, const NodePtr& from, const NodePtr& to,
                         const Caller& caller) {
  if (to) {
    if (auto free = step_aside(ns, txn, caller); !free) return free;
    const bool was_at_authority = txn.record.object.brick == txn.record.from.brick;
    if (auto first = settle_exchanged(ns, txn, to, was_at_authority, caller); !first) return first;
  }
  return from ? settle_exchanged(ns, other, from, true, caller) : Result<void>{};
}

// After the commit at the new name's authority the old name follows; until then who meets its mark is told there.
Result<void> finish_exchange(const Namespace& ns, const Txn& txn, const Caller& caller) {
  if (auto synced = sync_bricks(ns.rpc, {txn.authority}, caller); !synced) return synced;
  const Txn other = mirror_of(ns, txn);
  auto followed = ns.rpc.call(other.authority,
                              txn_request(wire::Op::kTxnCommit, other.record.txn, wire::TxnState::kCommitted), caller);
  if (!followed && !is_done_already(followed.error())) return fail(followed.error());
  auto from = ns.directories.find(txn.record.from.dir, caller);
  auto to = ns.directories.find(txn.record.to.dir, caller);
  for (const auto* dir : {&from, &to})
    if (!*dir && dir->error().code != ENOENT) return fail(dir->error());
  if (auto settled = settle_both(ns, txn, other, from.value_or(nullptr), to.value_or(nullptr), caller); !settled)
    return settled;
  if (auto synced = sync_participants(ns, txn, caller); !synced) return synced;
  if (auto done = finish_durably(ns, other, caller); !done) return done;
  return finish_durably(ns, txn, caller);
}

// An exchange that was met at the follower: what the leader says counts.
Result<void> settle_follower(const Namespace& ns, const Txn& txn, const Caller& caller) {
  const uint16_t leader = ns.topology.ordinal_of(txn.record.from.brick);
  auto decided = settle(ns, leader, wire::other_half(txn.record.txn), caller);
  if (decided || decided.error().code != wire::kTxnUnknown) return decided;
  // The leader's record goes last: it never was committed.
  auto aborted =
      ns.rpc.call(txn.authority, txn_request(wire::Op::kTxnAbort, txn.record.txn, wire::TxnState::kAborted), caller);
  if (!aborted && !is_done_already(aborted.error())) return fail(aborted.error());
  return finish(ns, txn, caller);
}

// The mark that a transaction has left on a name of a directory, unless that has gone.
Result<void> unmark_in(const Namespace& ns, const Id& dir, std::string_view name, const Txn& txn,
                       const Caller& caller) {
  auto found = ns.directories.find(dir, caller);
  if (!found) return found.error().code == ENOENT ? Result<void>{} : fail(found.error());
  return unmark(ns, *found, name, txn.authority, txn.record.txn, caller);
}

// Who hears here of another's commit may still believe what the new name was before it: the brick takes that back
// behind the commit. He would find the object under neither name. An answer's number is of before the brick looked:
// what was read there until the commit was known is older than the next one's.
void forget_new_name(const Namespace& ns, const Txn& txn, const Caller& caller) {
  if (txn.record.client == ns.topology.client_options().client) return;
  const auto next = ns.rpc.call(txn.authority, txn_request(wire::Op::kTxnStatus, txn.record.txn), caller);
  ns.coherence.observed(txn.authority, next ? next->header.object_sequence + 1 : 0, txn.record.to.dir, txn.new_name,
                        txn.record.object.object);
}

}  // namespace

wire::TxnRecord mirrored(const wire::TxnRecord& record) {
  wire::TxnRecord other = record;
  other.txn = wire::other_half(record.txn);
  std::swap(other.from, other.to);
  std::swap(other.object, other.replaced);
  for (wire::Link* link : {&other.object, &other.replaced}) {
    link->txn = other.txn;
    link->state = wire::LinkState::kPending;
  }
  other.flags ^= wire::kTxnFollower;
  return other;
}

bool Txn::overdue(const Namespace& ns) const {
  const uint64_t now = now_ms();
  const uint64_t age = now > record.started_ms ? now - record.started_ms : record.started_ms - now;
  return age >= ns.settle_after_ms.load(std::memory_order_relaxed);  // also when the clocks differ by so much
}

Result<Txn> txn_status(const Namespace& ns, uint16_t authority, const Id& txn, const Caller& caller) {
  auto reply = ns.rpc.call(authority, txn_request(wire::Op::kTxnStatus, txn), caller);
  if (!reply) return fail(reply.error());
  return txn_from(authority, *reply);
}

Result<Txn> txn_behind_mark(const Namespace& ns, uint16_t authority, const Id& txn, const Caller& caller) {
  auto found = txn_status(ns, authority, txn, caller);
  if (found && found->record.state == wire::TxnState::kCommitted) forget_new_name(ns, *found, caller);
  return found;
}

Result<void> finish_committed(const Namespace& ns, const Txn& txn, const Caller& caller, Record record) {
  switch (txn.record.kind) {
    case wire::TxnKind::kRename: return finish_rename(ns, txn, caller, record);
    case wire::TxnKind::kExchange: return finish_exchange(ns, txn, caller);
    case wire::TxnKind::kLink:
    case wire::TxnKind::kPlace: return record == Record::kGoes ? finish(ns, txn, caller) : Result<void>{};
  }
  return fail(EIO);
}

Result<void> abort_prepared(const Namespace& ns, const Txn& txn, const Caller& caller, Commit commit) {
  auto aborted =
      ns.rpc.call(txn.authority, txn_request(wire::Op::kTxnAbort, txn.record.txn, wire::TxnState::kAborted), caller);
  const bool is_gone = !aborted && aborted.error().code == wire::kTxnUnknown;
  if (is_gone && commit == Commit::kMayBe) return {};
  if (!aborted && !is_gone) return fail(aborted.error());

  if (!txn.record.from.dir.is_none())
    if (auto done = unmark_in(ns, txn.record.from.dir, txn.old_name, txn, caller); !done) return done;
  if (txn.record.kind == wire::TxnKind::kExchange) {
    if (auto done = unmark_in(ns, txn.record.to.dir, txn.new_name, txn, caller); !done) return done;
    const Txn other = mirror_of(ns, txn);
    auto followed = ns.rpc.call(other.authority,
                                txn_request(wire::Op::kTxnAbort, other.record.txn, wire::TxnState::kAborted), caller);
    if (!followed && !is_done_already(followed.error())) return fail(followed.error());
    if (auto done = finish(ns, other, caller); !done) return done;
  } else if (txn.record.replaced.type == wire::ObjectType::kDirectory)
    if (auto done = cancel_removal(ns, txn.record.replaced.object, txn.record.txn, caller); !done) return done;
  // A power cut may have undone the commit, and the name may be the file's only one by now.
  if (makes_name(txn) && !(txn.record.flags & wire::kTxnRecovered)) {
    // The object's new name on its own brick, which no stub leads to.
    const wire::UnlinkBody body{
        by_id(txn.record.to.dir), txn.record.object.object, wire::kUnlinkOffHash, 0,
        txn.record.kind == wire::TxnKind::kLink ? txn.record.txn : Id{}};  // one that was made has no name but this
    const uint16_t brick = ns.topology.ordinal_of(txn.record.object.brick);
    if (auto done = done_or(ns.rpc.call(brick, wire::Request(wire::Op::kUnlink, body, txn.new_name), caller)); !done)
      return done;
  }
  return finish(ns, txn, caller);
}

Result<void> settle(const Namespace& ns, uint16_t authority, const Id& txn_id, const Caller& caller) {
  auto txn = txn_behind_mark(ns, authority, txn_id, caller);
  if (!txn) return fail(txn.error());
  if (txn->record.flags & wire::kTxnFollower) return settle_follower(ns, *txn, caller);
  switch (txn->record.state) {
    case wire::TxnState::kCommitted: return finish_committed(ns, *txn, caller);
    case wire::TxnState::kAborted: return abort_prepared(ns, *txn, caller);
    case wire::TxnState::kPrepared: break;
  }
  if (!txn->overdue(ns)) return fail(EBUSY);
  auto aborted = abort_prepared(ns, *txn, caller);
  if (!aborted && aborted.error().code == wire::kTxnDecided) return fail(EBUSY);  // committed meanwhile: ask again
  return aborted;
}

Result<void> refuse(const Namespace& ns, const NodePtr& dir, std::string_view name, uint16_t authority, const Id& txn,
                    const Caller& caller) {
  const auto refused = ns.rpc.call(authority, txn_request(wire::Op::kTxnRefuse, txn), caller);
  if (!refused) return refused.error().code == wire::kTxnDecided ? Result<void>{} : fail(refused.error());
  return unmark(ns, dir, name, authority, txn, caller);
}

Result<void> unmark(const Namespace& ns, const NodePtr& dir, std::string_view name, uint16_t authority, const Id& txn,
                    const Caller& caller) {
  return done_or(ns.router.call_name(
      dir, name, IfAbsent::kNoEntry,
      [&](const wire::DirRef& ref) {
        return mark_request(wire::Op::kTxnUnmark, ref, txn, ns.topology.brick_id(authority), {}, name);
      },
      caller));
}

Result<std::vector<Txn>> parse_txn_list(uint16_t authority, std::span<const std::byte> data) {
  std::vector<Txn> txns;
  while (!data.empty()) {
    Txn txn;
    txn.authority = authority;
    uint16_t sizes[4];
    constexpr size_t kFixed = sizeof txn.record + sizeof sizes;
    if (data.size() < kFixed) return fail(EPROTO);
    std::memcpy(&txn.record, data.data(), sizeof txn.record);
    std::memcpy(sizes, data.data() + sizeof txn.record, sizeof sizes);
    const size_t size = (kFixed + sizes[0] + sizes[1] + 7) / 8 * 8;
    if (sizes[0] > wire::kNameMax || sizes[1] > wire::kNameMax || size > data.size()) return fail(EPROTO);
    const auto* names = reinterpret_cast<const char*>(data.data()) + kFixed;
    txn.old_name.assign(names, sizes[0]);
    txn.new_name.assign(names + sizes[0], sizes[1]);
    txns.push_back(std::move(txn));
    data = data.subspan(size);
  }
  return txns;
}

Result<std::vector<Txn>> transactions_at(const Namespace& ns, uint16_t authority, const Caller& caller) {
  std::vector<Txn> txns;
  for (;;) {
    const Id last = txns.empty() ? Id{} : txns.back().record.txn;
    const auto behind = std::as_bytes(std::span(&last, txns.empty() ? 0 : 1));
    const auto reply = ns.rpc.call(authority, wire::Request(wire::Op::kTxnList, behind), caller);
    if (!reply) return fail(reply.error());
    auto page = parse_txn_list(authority, reply->data);
    if (!page) return page;
    std::ranges::move(*page, std::back_inserter(txns));
    if (reply->data.size() < wire::kDataMax / 2) return txns;  // another one would have fitted
    if (txns.back().record.txn <= last) return fail(EPROTO);
  }
}

Result<size_t> settle_at(const Namespace& ns, uint16_t authority, const Caller& caller) {
  auto txns = transactions_at(ns, authority, caller);
  if (!txns) return fail(txns.error());
  size_t ended = 0;
  for (const Txn& txn : *txns) {
    if (!txn.overdue(ns)) continue;                              // its driver cleans up, or is about to
    if (settle(ns, authority, txn.record.txn, caller)) ++ended;  // otherwise a participant is down
  }
  return ended;
}

}  // namespace voldfs::dht
