#pragma once

#include <cstdint>
#include <optional>

#include "brick/base/id.h"
#include "brick/replica/view/heartbeat.h"
#include "brick/replica/view/limits.h"

namespace voldfs::replica::views {

// The acceptor of Paxos: promises terms, accepts views and grants leases. It decides by record(), which changes at
// once, and others hear only of stored(), which follows when the disk has it. So nothing here waits for the disk.
class Acceptor {
 public:
  Acceptor(const Id& self, Timing timing, const VoteRecord& stored, int64_t now_ms);

  const VoteRecord& record() const { return record_; }
  const VoteRecord& stored() const { return stored_; }
  bool is_dirty() const { return dirty_since_ms_.has_value(); }
  bool can_store(int64_t now_ms) const;
  void on_stored(const VoteRecord& record, int64_t now_ms);
  void on_store_failed() { has_failed_ = true; }

  // Does nothing if the acceptor is bound, or has promised that term or a higher one.
  void promise(uint64_t term, const Id& candidate, int64_t now_ms);
  // Takes a view from its primary, unless it has a newer one. False: it has promised a higher term.
  bool accept(const View& view, int64_t now_ms);
  // Refuses all terms below that generation from now on.
  void supersede(uint32_t generation, int64_t now_ms);

  // Refuses lower terms, and any candidate of this one. For a promise that a rollback has taken.
  void refuse_before(uint64_t term, int64_t now_ms);

  // For the primary whose view accept() has just taken. `asked_ms` is on that primary's clock.
  void grant_lease(int64_t asked_ms, int64_t now_ms);
  int64_t lease_end_ms() const;

  // A promise or a grant binds the acceptor to record().promised_to for one election timeout.
  bool is_bound(int64_t now_ms) const { return now_ms < bound_until_ms_; }
  // The owner of the promised term has given it up. Its successor is remembered for one election timeout.
  void release(const Id& successor, int64_t now_ms);
  Id successor(int64_t now_ms) const { return now_ms < successor_until_ms_ ? successor_ : Id{}; }

 private:
  void enter_term(uint64_t term, const Id& owner, int64_t now_ms);
  void mark_dirty(int64_t now_ms);

  Timing timing_;
  VoteRecord record_;
  VoteRecord stored_;
  std::optional<int64_t> dirty_since_ms_;
  bool has_failed_ = false;
  int64_t bound_until_ms_ = 0;
  int64_t lease_end_ms_ = 0;
  Id successor_;
  int64_t successor_until_ms_ = 0;
};

}  // namespace voldfs::replica::views
