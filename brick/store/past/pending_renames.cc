#include "brick/store/past/pending_renames.h"

#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/entry/txn_log.h"
#include "brick/store/past/records.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/message.h"
#include "brick/wire/steps.h"

namespace voldfs::store::past {
namespace {

// Returns whether the transaction's old name is on this brick and has not changed yet. Only the mark on the name shows
// that, because a transaction's record remains for a while after its cleanup.
Result<bool> has_marked_name(Store& store, const TxnValue& txn) {
  if (txn.record.from.brick != store.identity().brick || !wire::check_name(txn.old_name)) return false;
  const auto dir = store.directories().find(txn.record.from.dir);
  const auto mark = dir ? read_leaving_at((*dir)->fd(), txn.old_name.c_str(), (*dir)->id()) : fail(dir.error());
  if (!mark && mark.error().is_errno() && mark.error().code != ENOENT) return fail(mark.error());
  return mark && *mark && (*mark)->txn == txn.record.txn;
}

}  // namespace

Result<Bytes> list_committed_renames(const Store& store) {
  Bytes list;
  const auto add = [&](const TxnValue& txn) {
    if (txn.record.state != wire::TxnState::kCommitted || txn.old_name.empty() ||
        (txn.record.flags & wire::kTxnFollower))
      return true;
    const Bytes value = encode_txn(txn);
    wire::append_bytes(list, wire::bytes_of(static_cast<uint32_t>(value.size())));
    wire::append_bytes(list, value);
    return true;
  };
  return each_txn(store, {}, add).map([&] { return std::move(list); });
}

Result<void> create_layer(Past& past, Store& store, uint32_t number, std::span<const std::byte> committed) {
  std::vector<TxnValue> pending;
  while (!committed.empty()) {
    const auto size = wire::take_value<uint32_t>(committed);
    auto txn = size && *size <= committed.size() ? decode_txn(committed.first(*size)) : fail(EPROTO);
    const auto is_marked = txn ? has_marked_name(store, *txn) : fail(EPROTO);
    if (!is_marked) return fail(is_marked.error());
    if (*is_marked) pending.push_back(std::move(*txn));
    committed = committed.subspan(*size);
  }
  const DiskScope below(&past.disk);
  const auto layer = past.layers.add(number);
  if (!layer) return fail(layer.error());
  for (const TxnValue& txn : pending) {
    wire::Link next = txn.record.kind == wire::TxnKind::kExchange ? txn.record.replaced : wire::Link{};
    next.state = wire::LinkState::kCommitted;
    const std::string path =
        RecordPaths(number, RecordKey::directory(txn.record.from.dir)).pending_renames() + '/' + txn.old_name;
    if (auto put = past.records.put(**layer, path, encode_occupant(next)); !put) return put;
  }
  return {};
}

}  // namespace voldfs::store::past
