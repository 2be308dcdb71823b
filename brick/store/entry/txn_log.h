#pragma once

#include <functional>

#include "brick/base/result.h"
#include "brick/store/disk/attributes/record.h"

namespace voldfs::store {

class Store;

// The records of transactions in `.voldfs/txn` (disk-format.md, "Transactions"). One call is one step that a kill leaves
// done or not done. The caller holds the transaction's lock: NameLocks::name(txn, "").

// The record, its state as the files say it. kTxnUnknown.
Result<TxnValue> read_txn(const Store& store, const Id& txn);
// Makes T.stub, then T: prepared. `link`: what the new name's stub will say. EEXIST: the record is there, and stays as
// it is.
Result<void> record_prepared(const Store& store, const TxnValue& txn, const wire::Link& link);
Result<void> record_aborted(const Store& store, const Id& txn);
// Marks the stub, wherever it is by now, as committed, and removes the record.
Result<void> remove_record(const Store& store, const Id& txn);

std::string stub_name(const Id& txn);

// The records whose id is above `after`, in the order of their ids. `visit` returns false to stop.
Result<void> each_txn(const Store& store, const Id& after, const std::function<bool(const TxnValue&)>& visit);

// Whether a record is older than that, by the brick's clock.
bool has_older_txn(const Store& store, uint32_t age_ms);

// At start: removes what a kill left of transactions that were not yet, or no longer, in the log. `txn`: a descriptor
// of .voldfs/txn.
Result<void> sweep_unprepared(int txn);

// Whether the entry is a stub whose transaction is not cleaned up. Its object may not lie under the name yet, so nobody
// may change the name: not even a client that expects this very object, for it has looked before that transaction.
bool is_unsettled(const Store& store, const wire::EntryBody& entry);

}  // namespace voldfs::store
