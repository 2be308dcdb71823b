#pragma once

#include "brick/store/entry/names_entry.h"
#include "brick/store/entry/txn_log.h"
#include "brick/wire/ops.h"

namespace voldfs::store {

// The steps of a transaction (disk-format.md, "Transactions"). All can be repeated. `met`: what a name led to, where the
// status says so.

// At the new name's authority. EINVAL; kTxnDecided: the transaction is decided already, or refused.
Result<TxnValue> prepare_txn(Store& store, const TxnValue& txn);
// Commits a prepared transaction: the one commit point. The record's state tells if it had been aborted instead.
// kOtherId, kLeaving, with `met`: the new name does not lead to what was to be replaced (any more). ENOTEMPTY: the
// directory to be replaced is not empty. kTxnUnknown.
Result<TxnValue> commit_txn(Store& store, const Id& txn, const ChangeNote& note, wire::EntryBody& met);
// Prepares and commits at once. If that fails before the commit point, no record stays.
Result<TxnValue> decide_txn(Store& store, const TxnValue& txn, const ChangeNote& note, wire::EntryBody& met);
// Makes sure that a transaction without a record here can never be prepared or decided later (it gets a tombstone).
// Called for a client that found its mark on the old name. kTxnDecided: it has a record.
Result<void> refuse_txn(Store& store, const Id& txn);
// Finishes what a kill has left undone after the commit point. The record tells whether it was committed. kTxnUnknown.
Result<TxnValue> complete_commit(Store& store, const Id& txn);
// Aborts a transaction that is only prepared. The record's state tells if it is committed instead. kTxnUnknown.
Result<TxnValue> abort_txn(Store& store, const Id& txn);
Result<TxnValue> txn_status(Store& store, const Id& txn);
// Removes the record of a decided transaction. EBUSY: it is only prepared.
Result<void> finish_txn(Store& store, const Id& txn);

// At the old name's authority. EBUSY: the file is marked already, by `other`, for another of its names.
Result<wire::EntryBody> mark_leaving(Store& store, const DirectoryPtr& dir, const std::string& name,
                                     const wire::MarkBody& body, wire::EntryBody& met, Leaving& other);
// Returns the object whose mark it was, and whose ctime has changed; none: there was no mark, or a stub had it.
Result<Id> unmark_leaving(Store& store, const DirectoryPtr& dir, const std::string& name, const wire::MarkBody& body);
// Removes the old name: deletes its stub, or parks the object that still lies there, until kSettle or kDirUpdate brings
// it to its new path.
Result<void> leave_name(Store& store, const DirectoryPtr& dir, const std::string& name, const wire::MarkBody& body,
                        const ChangeNote& note, wire::EntryBody& met);

}  // namespace voldfs::store
