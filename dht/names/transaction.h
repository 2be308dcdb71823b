#pragma once

#include <string>

#include "dht/names/settle.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

// A transaction from its driver's side: prepare, mark, commit, finish; or mark, decide, finish. disk-format.md says
// what is on the disks after each step. The destructor aborts one that is not committed. One thread.
class Transaction {
 public:
  // The new name is `name` in `to`, and will lead to `object`. Without an object: to the file that mark() finds under
  // the old name.
  Transaction(const Namespace& ns, wire::TxnKind kind, const NodePtr& to, std::string_view name,
              const wire::Link& object, const Caller& caller);
  ~Transaction();
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  const Id& id() const { return txn_.record.txn; }
  uint16_t authority() const { return txn_.authority; }
  uint32_t epoch() const { return to_epoch_; }  // of the new name's directory, after prepare()
  // kRename, kExchange: the old name.
  void set_from(const NodePtr& from, std::string_view name);
  // The object that the new name leads to now. Without this call, the name must be free at the commit.
  void set_replaced(const wire::Link& replaced);

  Result<void> prepare();
  // Marks the old name. kOtherId, ENOENT: it leads to another object, or, without an object, not to a file on its own
  // brick. EBUSY: another name of the file was in a transaction, which this call has waited for.
  Result<void> mark();
  // Marks the new name too, if an exchange takes it from a directory: a client that follows the parents upwards from
  // there has to find the transaction.
  Result<void> mark_new_name();
  // Instead of prepare() and commit(), after mark(). Another client that finds the mark in between may have the
  // transaction refused (refuse()): kTxnDecided. Then the next try should prepare first, so that others wait for it.
  Result<void> decide();
  // Makes the steps so far durable, on the bricks that are up.
  Result<void> sync() const { return sync_participants(ns_, txn_, caller_); }
  // The commit point. kOtherId, EEXIST, ENOENT: the new name does not lead to what was said. EIO, kUnsettled: nobody
  // knows whether it is committed; the next client that meets one of the names finds out.
  Result<void> commit();
  // Cleans up after the commit. What cannot be reached now is left to the next client that meets it.
  void finish();
  void abort();
  const Id& object() const { return txn_.record.object.object; }

 private:
  void set_object(const wire::Link& object);
  void place();
  Result<void> prepare_follower();
  Result<wire::Reply> mark_name(uint16_t brick, const NodePtr& dir, uint32_t epoch, std::string_view name,
                                const Id& expected, wire::Reply* refusal);
  Result<void> wait_for_other_mark(const wire::Reply& refusal);

  // kPrepared: something was prepared or marked; kAsked: the commit was sent, and its outcome is unknown.
  enum class Stage { kNew, kPrepared, kAsked, kCommitted, kEnded };

  const Namespace& ns_;
  const Caller& caller_;
  NodePtr from_, to_;
  Txn txn_;
  uint32_t from_epoch_ = 0, to_epoch_ = 0;  // by which place() has chosen the authorities
  Stage stage_ = Stage::kNew;
};

// The object that a resolved name leads to, in the form of a transaction's record.
wire::Link link_to(const Namespace& ns, const Resolved& found);

}  // namespace voldfs::dht
