#pragma once

#include <cstdint>
#include <optional>

#include "brick/base/id.h"
#include "brick/replica/view/heartbeat.h"
#include "brick/replica/view/limits.h"

namespace voldfs::replica::views {

// The Paxos acceptor of one replica. It promises terms to candidates, accepts views from primaries, and grants leases.
// (A term is the period of one primary, and a view names that primary and the in-sync replicas, for which the primary
// waits before each reply. A lease is a promise to elect no other primary for a short time.) After a promise or a
// grant, the acceptor is bound: for one election timeout it promises no further term. This is what keeps a new primary
// from being elected while the old one still holds its lease.
//
// The acceptor never waits for the disk. It decides by record(), which changes at once, but other replicas are only
// told of stored(), which is what the view file contains. While is_dirty() is true, the owner writes record() to the
// file, and then calls on_stored() or on_store_failed().
//
// ViewMachine owns the acceptor and passes in the time. The class does no I/O and is not thread-safe.
class Acceptor {
 public:
  // `stored` is the content of the view file. If it has a promise to another replica, the acceptor starts out bound,
  // because the previous process may have granted a lease just before it exited.
  Acceptor(const Id& self, Timing timing, const VoteRecord& stored, int64_t now_ms);

  const VoteRecord& record() const { return record_; }
  const VoteRecord& stored() const { return stored_; }
  bool is_dirty() const { return dirty_since_ms_.has_value(); }

  // Returns false if the last write failed, or if a write has been pending for Timing::store_max_ms().
  bool can_store(int64_t now_ms) const;

  // Notes that `record`, a value that record() has returned, is durable.
  void on_stored(const VoteRecord& record, int64_t now_ms);
  void on_store_failed() { has_failed_ = true; }

  // Promises `term` to `candidate`. Does nothing if the acceptor is bound, or has promised that term or a higher one.
  void promise(uint64_t term, const Id& candidate, int64_t now_ms);

  // Accepts a view from its primary, and keeps it unless the acceptor already has a newer one. Returns false if the
  // acceptor has promised a higher term.
  bool accept(const View& view, int64_t now_ms);

  // Refuses all terms of earlier generations from now on. A new generation starts when an administrator promotes a
  // replica by force.
  void supersede(uint32_t generation, int64_t now_ms);

  // Refuses all lower terms, and every candidate for `term` itself. This restores a promise that was lost in a rollback
  // of the disk. Does nothing if the acceptor has promised that term or a higher one.
  void refuse_before(uint64_t term, int64_t now_ms);

  // Grants a lease to the primary whose view accept() has just accepted. `asked_ms` is the time at which that primary
  // sent its request, on the primary's own clock.
  void grant_lease(int64_t asked_ms, int64_t now_ms);

  // Returns when the granted lease ends, on the primary's clock. Returns 0 if there is no grant in this term, or if the
  // promise to that primary is not stored yet.
  int64_t lease_end_ms() const;

  // Returns true while the acceptor is bound to record().promised_to.
  bool is_bound(int64_t now_ms) const { return now_ms < bound_until_ms_; }

  // Unbinds the acceptor, because the owner of the promised term has given that term up. `successor` is the replica
  // that the owner wants to be elected, or the null id. successor() returns that id for one election timeout.
  void release(const Id& successor, int64_t now_ms);
  Id successor(int64_t now_ms) const { return now_ms < successor_until_ms_ ? successor_ : Id{}; }

 private:
  void enter_term(uint64_t term, const Id& owner, int64_t now_ms);
  void mark_dirty(int64_t now_ms);

  Timing timing_;
  VoteRecord record_;
  VoteRecord stored_;
  std::optional<int64_t> dirty_since_ms_;  // The time since which record_ has been waiting to be stored.
  bool has_failed_ = false;
  int64_t bound_until_ms_ = 0;
  int64_t lease_end_ms_ = 0;
  Id successor_;
  int64_t successor_until_ms_ = 0;
};

}  // namespace voldfs::replica::views
