#include "dht/names/transaction.h"

#include <chrono>

#include <spdlog/spdlog.h>

#include "dht/names/name_wait.h"

namespace voldfs::dht {

namespace {

// A volume that has never grown keeps its bytes.
uint32_t recorded_epoch(uint32_t epoch) { return epoch > 1 ? epoch : 0; }

// Whether the name that was marked leads to the brick that the record says. A mover may have changed that since the
// look.
bool leads_to_brick(const wire::Reply& marked, const Id& asked, const wire::Link& recorded) {
  const auto entry = marked.body<wire::EntryBody>();
  if (!entry || entry->link.txn == recorded.txn)
    return true;  // the transaction's own mark, made by the same request before
  return (entry->kind == wire::EntryKind::kObject ? asked : entry->link.brick) == recorded.brick;
}

}  // namespace

wire::Link link_to(const Namespace& ns, const Resolved& found) {
  wire::Link link{};
  link.brick = ns.topology.brick_id(found.brick);
  link.object = found.object.id;
  link.state = wire::LinkState::kPending;
  link.type = found.type;
  if (found.stub) link.txn = found.body.link.txn;
  if (!found.is_directory()) link.handle = found.object.handle;
  return link;
}

Transaction::Transaction(const Namespace& ns, wire::TxnKind kind, const NodePtr& to, std::string_view name,
                         const wire::Link& object, const Caller& caller)
    : ns_(ns), caller_(caller), to_(to) {
  using namespace std::chrono;
  txn_.record.txn = Id::random();
  txn_.record.client = ns.topology.client_options().client;
  txn_.record.kind = kind;
  txn_.record.state = wire::TxnState::kPrepared;
  txn_.record.started_ms =
      static_cast<uint64_t>(duration_cast<milliseconds>(system_clock::now().time_since_epoch()).count());
  txn_.begun_ms = boottime_ms();
  set_object(object);
  txn_.new_name = name;
}

void Transaction::set_object(const wire::Link& object) {
  txn_.record.object = object;
  txn_.record.object.txn = txn_.record.txn;
  txn_.record.object.state = wire::LinkState::kPending;
}

Transaction::~Transaction() {
  if (stage_ == Stage::kPrepared || stage_ == Stage::kAsked) abort();
}

void Transaction::set_from(const NodePtr& from, std::string_view name) {
  from_ = from;
  txn_.old_name = name;
}

void Transaction::set_replaced(const wire::Link& replaced) { txn_.record.replaced = replaced; }

void Transaction::place() {
  const wire::DirRecord to = to_->record();
  to_epoch_ = to.epoch;
  txn_.authority = ns_.topology.hashed(to, txn_.new_name);
  txn_.record.to = {to.id, ns_.topology.brick_id(txn_.authority)};
  txn_.record.epoch = recorded_epoch(to.epoch);
  if (!from_) return;
  const wire::DirRecord from = from_->record();
  from_epoch_ = from.epoch;
  txn_.record.from = {from.id, ns_.topology.brick_id(ns_.topology.hashed(from, txn_.old_name))};
}

Result<void> Transaction::prepare() {
  place();
  auto prepared = ns_.router.call_dir(
      txn_.authority, to_, IfAbsent::kMaterialize,
      [&](const wire::DirRef&) {
        return wire::Request(wire::Op::kTxnPrepare, txn_.record, txn_.old_name, txn_.new_name);
      },
      caller_, nullptr, to_epoch_);
  if (!prepared) return fail(prepared.error());
  stage_ = Stage::kPrepared;
  return txn_.record.kind == wire::TxnKind::kExchange ? prepare_follower() : Result<void>{};
}

Result<void> Transaction::prepare_follower() {
  wire::TxnRecord other = mirrored(txn_.record);
  other.epoch = recorded_epoch(from_epoch_);
  auto prepared = ns_.router.call_dir(
      ns_.topology.ordinal_of(other.to.brick), from_, IfAbsent::kMaterialize,
      [&](const wire::DirRef&) { return wire::Request(wire::Op::kTxnPrepare, other, txn_.new_name, txn_.old_name); },
      caller_, nullptr, from_epoch_);
  return prepared ? Result<void>{} : fail(prepared.error());
}

// A file has one mark, and that is of another name: its transaction ends, or is ended where nobody else would see to
// it.
Result<void> Transaction::wait_for_other_mark(const wire::Reply& refusal) {
  const auto mark = refusal.body<wire::MarkBody>();
  if (!mark) return {};  // something else is busy
  auto dir = ns_.directories.find(mark->dir.id, caller_);
  if (!dir) return dir.error().code == ENOENT ? Result<void>{} : fail(dir.error());
  Patience patience;
  return wait_for_name(ns_, *dir, refusal.name, patience, caller_);
}

Result<wire::Reply> Transaction::mark_name(uint16_t brick, const NodePtr& dir, uint32_t epoch, std::string_view name,
                                           const Id& expected, wire::Reply* refusal) {
  return ns_.router.call_dir(
      brick, dir, IfAbsent::kNoEntry,
      [&](const wire::DirRef& ref) {
        return wire::Request(wire::Op::kTxnMark, wire::MarkBody{ref, txn_.record.txn, txn_.record.to.brick, expected},
                             name);
      },
      caller_, refusal, epoch);
}

Result<void> Transaction::mark() {
  if (txn_.authority == 0) place();
  const uint16_t brick = ns_.topology.ordinal_of(txn_.record.from.brick);
  wire::Reply refusal;
  auto marked = mark_name(brick, from_, from_epoch_, txn_.old_name, object(), &refusal);
  if (!marked && marked.error().code == EBUSY)
    if (auto waited = wait_for_other_mark(refusal); !waited) return waited;
  if (!marked) return fail(marked.error());
  stage_ = Stage::kPrepared;
  if (!object().is_none())
    return leads_to_brick(*marked, txn_.record.from.brick, txn_.record.object) ? Result<void>{} : fail(wire::kOtherId);
  const auto entry = marked->body<wire::EntryBody>();
  if (!entry) return fail(entry.error());
  set_object(link_to(ns_, resolved_from(*entry, brick)));
  return {};
}

Result<void> Transaction::mark_new_name() {
  const auto marked = mark_name(txn_.authority, to_, to_epoch_, txn_.new_name, txn_.record.replaced.object, nullptr);
  if (!marked) return fail(marked.error());
  wire::Link replaced = txn_.record.replaced;
  replaced.txn = txn_.record.txn;
  return leads_to_brick(*marked, txn_.record.to.brick, replaced) ? Result<void>{} : fail(wire::kOtherId);
}

Result<void> Transaction::decide() {
  stage_ = Stage::kAsked;
  const auto decided = ns_.router.call_dir(
      txn_.authority, to_, IfAbsent::kMaterialize,
      [&](const wire::DirRef&) {
        return wire::Request(wire::Op::kTxnDecide, txn_.record, txn_.old_name, txn_.new_name);
      },
      caller_, nullptr, to_epoch_);
  if (decided) {
    stage_ = Stage::kCommitted;
    return {};
  }
  if (decided.error().code == wire::kUnsettled) return commit();  // the record tells, if it is there
  // Otherwise the brick has kept nothing of it.
  stage_ = is_unknown(decided.error()) ? Stage::kEnded : Stage::kPrepared;
  return fail(decided.error());
}

Result<void> Transaction::commit() {
  const bool was_asked = stage_ == Stage::kAsked;  // decide()
  stage_ = Stage::kAsked;
  wire::TxnRef ref{};
  ref.txn = txn_.record.txn;
  ref.state = wire::TxnState::kCommitted;
  Result<wire::Reply> committed = fail(wire::kUnsettled);
  // An answer, with its session: the record tells as long as it is there, and a second commit does no harm.
  bool is_lost = was_asked;
  for (int tries = 0; tries < kRetriesMax && !committed && committed.error().code == wire::kUnsettled; ++tries) {
    is_lost |= tries > 0;
    committed = ns_.rpc.call(txn_.authority, wire::Request(wire::Op::kTxnCommit, ref), caller_);
  }
  if (committed) {
    stage_ = Stage::kCommitted;
    return {};
  }
  if (committed.error().code == wire::kTxnUnknown) {
    // Its driver was thought dead, and somebody has cleaned up: behind an abort, for nobody else commits; or behind our
    // commit.
    stage_ = is_lost ? Stage::kEnded : Stage::kPrepared;
    return fail(is_lost ? wire::kUnsettled : wire::kTxnDecided);
  }
  if (committed.error().code == wire::kTxnDecided) stage_ = Stage::kPrepared;  // aborted: no commit will ever be
  if (is_unknown(committed.error())) stage_ = Stage::kEnded;  // the brick alone knows; who meets the names settles it
  // The directory of the new name is being removed: who starts over waits for that when he prepares.
  if (committed.error().code == wire::kDirRemoved) return fail(EBUSY);
  return fail(committed.error());
}

void Transaction::finish() {
  stage_ = Stage::kEnded;
  if (auto done = finish_committed(ns_, txn_, unless_down(caller_), Record::kStays); done) forget_later(ns_, txn_);
  else
    spdlog::info("cleanup_left txn={} name=\"{}\" error={}", txn_.record.txn.hex(), txn_.new_name, done.error().code);
}

void Transaction::abort() {
  const Commit commit = stage_ == Stage::kPrepared ? Commit::kNeverAsked : Commit::kMayBe;
  stage_ = Stage::kEnded;
  if (auto done = abort_prepared(ns_, txn_, unless_down(caller_), commit); !done)
    spdlog::info("abort_left txn={} name=\"{}\" error={}", txn_.record.txn.hex(), txn_.new_name, done.error().code);
}

}  // namespace voldfs::dht
