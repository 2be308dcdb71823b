#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "dht/names/namespace.h"

// Transactions from the side of clients that did not start them: finding out what became of one, and bringing it to its
// end when its driver is dead. Every step may be done twice, and by several clients at once: the decision is written at
// the deciding brick (the new name's authority) first, and the other bricks refuse a transaction that was decided
// otherwise.
namespace voldfs::dht {

// A transaction as its deciding brick has it.
struct Txn {
  uint16_t authority = 0;  // the deciding brick
  wire::TxnRecord record{};
  std::string old_name, new_name;
  std::optional<int64_t> begun_ms{};  // by boottime_ms(); only its driver knows that

  bool overdue(const Namespace& ns) const;  // so old that its driver counts as dead
};

// kTxnUnknown: never prepared, or finished.
Result<Txn> txn_status(const Namespace& ns, uint16_t authority, const Id& txn, const Caller& caller);
// The same for a client that has found the transaction's mark on the old name: if it is committed, this mount forgets
// what it knows of the new name.
Result<Txn> txn_behind_mark(const Namespace& ns, uint16_t authority, const Id& txn, const Caller& caller);

// An exchange's record as the other name's authority has it (kTxnFollower).
wire::TxnRecord mirrored(const wire::TxnRecord& record);

// Has the bricks of both names and both objects sync, except those that are down.
Result<void> sync_participants(const Namespace& ns, const Txn& txn, const Caller& caller);

// Cleans up after a commit: moves the object to its new path, removes the old name, the replaced object and the record.
// EIO, EHOSTDOWN: a participant does not answer; the next client that meets the transaction goes on.
// `record`: whether the record of a rename, a link or a placement is removed too. It is only a note by then.
enum class Record { kGoes, kStays };
Result<void> finish_committed(const Namespace& ns, const Txn& txn, const Caller& caller, Record record = Record::kGoes);
// Has the record removed later, together with others. A client that meets it before finds nothing else to do.
void forget_later(const Namespace& ns, const Txn& txn);

// Records the abort, then undoes what was done. kTxnDecided: it is committed. If the record is gone, somebody has
// cleaned up after an abort or a commit, and nothing is touched; unless the driver says that it never asked for a
// commit: then its marks are removed too.
enum class Commit : uint8_t { kMayBe, kNeverAsked };
Result<void> abort_prepared(const Namespace& ns, const Txn& txn, const Caller& caller, Commit commit = Commit::kMayBe);

// Brings a transaction to its end that a request has met. One that is only prepared is aborted when it is overdue, and
// EBUSY until then. Success: it has ended, repeat the request.
Result<void> settle(const Namespace& ns, uint16_t authority, const Id& txn, const Caller& caller);

// For a name with the mark of a transaction that its deciding brick does not know. Its driver may still be about to ask
// for it there (Transaction::decide), so the brick is told to refuse it before the mark is removed. Success: repeat the
// request.
Result<void> refuse(const Namespace& ns, const NodePtr& dir, std::string_view name, uint16_t authority, const Id& txn,
                    const Caller& caller);
// Removes the mark that this transaction has left on a name, if it is still there.
Result<void> unmark(const Namespace& ns, const NodePtr& dir, std::string_view name, uint16_t authority, const Id& txn,
                    const Caller& caller);

// The answer to kTxnList: TxnRecord, u16 old name size, u16 new name size, u32 0, both names, zeros to 8; repeated.
// EPROTO.
Result<std::vector<Txn>> parse_txn_list(uint16_t authority, std::span<const std::byte> data);
// The transactions that a brick decides.
Result<std::vector<Txn>> transactions_at(const Namespace& ns, uint16_t authority, const Caller& caller);

// Ends the transactions that dead clients have left at one brick. Returns how many.
Result<size_t> settle_at(const Namespace& ns, uint16_t authority, const Caller& caller);

}  // namespace voldfs::dht
