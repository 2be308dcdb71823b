#include <cstring>

#include "brick/server/ops/operations.h"
#include "brick/server/ops/ops_name.h"
#include "brick/server/ops/quota_border.h"
#include "brick/server/state/server_state.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/store.h"
#include "brick/store/ops/txn_commit.h"
#include "brick/store/tables/volume_lock.h"

// Steps of operations over several bricks (disk-format.md, "Transactions").
namespace voldfs::server {
namespace {

void say(Call& call, const store::TxnValue& txn) {
  wire::TxnRecord record = txn.record;
  if (call.store.is_recovered(record.txn)) record.flags |= wire::kTxnRecovered;
  call.reply.set_body(record);
  call.reply.name = txn.old_name;
  call.reply.name2 = txn.new_name;
}

// The record, and kTxnDecided if it was decided otherwise than asked for.
Result<void> answer(Call& call, const Result<store::TxnValue>& txn, wire::TxnState wanted) {
  if (!txn) return fail(txn.error());
  say(call, *txn);
  return txn->record.state == wanted ? Result<void>() : fail(wire::kTxnDecided);
}

// A request that is sent again may have been decided before the quota was set.
Result<void> check_border_of(Call& call, QuotaBorder& border, const wire::TxnRecord& txn) {
  const auto same = border.admit_rename(txn);
  return same || store::txn_status(call.store, txn.txn) ? Result<void>() : same;
}

// In the list of kTxnList: the record, the sizes of its names, the names, zeros to a multiple of 8.
struct NameSizes {
  uint16_t old_name, new_name, reserved[2];
};

size_t entry_size(const store::TxnValue& txn) {
  return (sizeof txn.record + sizeof(NameSizes) + txn.old_name.size() + txn.new_name.size() + 7) / 8 * 8;
}

void append_entry(std::vector<std::byte>& list, const store::TxnValue& txn) {
  const NameSizes sizes{static_cast<uint16_t>(txn.old_name.size()), static_cast<uint16_t>(txn.new_name.size()), {}};
  const size_t at = list.size();
  list.resize(at + entry_size(txn));
  std::byte* to = list.data() + at;
  std::memcpy(to, &txn.record, sizeof txn.record);
  std::memcpy(to += sizeof txn.record, &sizes, sizeof sizes);
  std::memcpy(to += sizeof sizes, txn.old_name.data(), txn.old_name.size());
  std::memcpy(to += txn.old_name.size(), txn.new_name.data(), txn.new_name.size());
}

}  // namespace

Result<void> op_txn_prepare(Call& call) {
  auto record = call.request.as<wire::TxnRecord>();
  if (!record) return fail(record.error());
  QuotaBorder border(call.store);
  if (auto same = check_border_of(call, border, *record); !same) return same;
  const store::TxnValue txn{*record, std::string(call.request.name), std::string(call.request.name2)};
  if (auto valid = call.server ? call.server->file_ids.check_placement(*record) : Result<void>(); !valid) return valid;
  // A link or a new file takes its place before the commit.
  wire::EntryBody met{};
  if (auto free = call.store.barriers().before_reuse({record->to.dir, txn.new_name}, record->object.brick, met); !free)
    return refuse(call, free.error(), met);
  return answer(call, store::prepare_txn(call.store, txn), wire::TxnState::kPrepared);
}

Result<void> op_txn_decide(Call& call) {
  auto record = call.request.as<wire::TxnRecord>();
  if (!record) return fail(record.error());
  QuotaBorder border(call.store);
  if (auto same = check_border_of(call, border, *record); !same) return same;
  const store::TxnValue txn{*record, std::string(call.request.name), std::string(call.request.name2)};
  wire::EntryBody met{};
  auto decided = store::decide_txn(call.store, txn, note_change(call, {}, {}, 0), met);
  if (!decided) return refuse(call, decided.error(), met);
  return answer(call, decided, wire::TxnState::kCommitted);
}

Result<void> op_txn_refuse(Call& call) {
  auto ref = call.request.as<wire::TxnRef>();
  if (!ref) return fail(ref.error());
  return store::refuse_txn(call.store, ref->txn);
}

Result<void> op_txn_commit(Call& call) {
  auto ref = call.request.as<wire::TxnRef>();
  if (!ref) return fail(ref.error());
  if (call.server != nullptr && call.store.directory().has_snapshots()) {  // it may have been prepared before
    const auto known = store::txn_status(call.store, ref->txn);
    if (known && known->record.state == wire::TxnState::kPrepared)
      if (auto valid = call.server->file_ids.check_placement(known->record); !valid) return valid;
  }
  wire::EntryBody met{};
  auto txn = store::commit_txn(call.store, ref->txn, note_change(call, {}, {}, 0), met);
  if (!txn) return refuse(call, txn.error(), met);
  return answer(call, txn, wire::TxnState::kCommitted);
}

Result<void> op_txn_abort(Call& call) {
  auto ref = call.request.as<wire::TxnRef>();
  if (!ref) return fail(ref.error());
  return answer(call, store::abort_txn(call.store, ref->txn), wire::TxnState::kAborted);
}

Result<void> op_txn_status(Call& call) {
  auto ref = call.request.as<wire::TxnRef>();
  if (!ref) return fail(ref.error());
  auto txn = store::txn_status(call.store, ref->txn);
  if (!txn) return fail(txn.error());
  say(call, *txn);
  return {};
}

Result<void> op_txn_finish(Call& call) {
  auto ref = call.request.as<wire::TxnRef>();
  if (!ref) return fail(ref.error());
  return store::finish_txn(call.store, ref->txn);
}

Result<void> op_txn_mark(Call& call) {
  auto body = call.request.as<wire::MarkBody>();
  if (!body) return fail(body.error());
  auto dir = enter(call, body->dir, true);
  if (!dir) return fail(dir.error());
  wire::EntryBody met{};
  store::Leaving other{};
  auto entry = store::mark_leaving(call.store, *dir, std::string(call.request.name), *body, met, other);
  if (!entry && !other.txn.is_none()) {
    call.reply.set_body(wire::MarkBody{{other.parent, 0, 0, 0}, other.txn, other.authority, {}});
    call.reply.name = other.name;
  }
  if (!entry) return refuse(call, entry.error(), met);
  call.reply.set_body(*entry);
  return {};
}

Result<void> op_txn_unmark(Call& call) {
  auto body = call.request.as<wire::MarkBody>();
  if (!body) return fail(body.error());
  auto dir = enter(call, body->dir, true);
  if (!dir) return fail(dir.error());
  const auto object = store::unmark_leaving(call.store, *dir, std::string(call.request.name), *body);
  if (!object) return fail(object.error());
  wire::EntryBody entry{};
  entry.object.id = *object;
  call.reply.set_body(entry);
  return {};
}

Result<void> op_txn_leave(Call& call) {
  auto body = call.request.as<wire::MarkBody>();
  if (!body) return fail(body.error());
  auto dir = enter(call, body->dir, true);
  if (!dir) return fail(dir.error());
  wire::EntryBody met{};
  auto left = store::leave_name(call.store, *dir, std::string(call.request.name), *body,
                                note_change(call, body->dir.id, {}, 0), met);
  if (!left) return refuse(call, left.error(), met);
  return {};
}

Result<void> op_txn_list(Call& call) {
  const auto after = wire::parse_array<Id>(call.request.data);
  if (!after || after->size() > 1) return fail(EPROTO);
  return store::each_txn(call.store, after->empty() ? Id{} : after->front(), [&](const store::TxnValue& txn) {
    if (call.reply.data.size() + entry_size(txn) > wire::kDataMax) return false;
    append_entry(call.reply.data, txn);
    return true;
  });
}

Result<void> op_volume_lock(Call& call) {
  auto body = call.request.as<wire::VolumeLockBody>();
  if (!body) return fail(body.error());
  if (body->acquire && call.session != nullptr && call.session->recalls_names())
    return call.store.volume_lock().acquire(body->txn, std::chrono::milliseconds(wire::kGrantsMsMax));
  if (body->acquire) return call.store.volume_lock().acquire(body->txn);
  call.store.volume_lock().release(body->txn);
  return {};
}

}  // namespace voldfs::server
