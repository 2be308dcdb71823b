#include "brick/replica/view/acceptor.h"

#include <algorithm>

#include "brick/base/check.h"

namespace voldfs::replica::views {

Acceptor::Acceptor(const Id& self, Timing timing, const VoteRecord& stored, int64_t now_ms)
    : timing_(timing), record_(stored), stored_(stored) {
  // The previous process may have granted a lease just before it exited. A lease that it held itself ended with it.
  if (!stored.promised_to.is_none() && stored.promised_to != self)
    bound_until_ms_ = now_ms + timing.election_timeout_ms;
}

bool Acceptor::can_store(int64_t now_ms) const {
  return !has_failed_ && now_ms - dirty_since_ms_.value_or(now_ms) < timing_.store_max_ms();
}

void Acceptor::on_stored(const VoteRecord& record, int64_t now_ms) {
  CHECK(record.promised >= stored_.promised && record.stamp() >= stored_.stamp());  // The file never goes back.
  stored_ = record;
  has_failed_ = false;
  dirty_since_ms_.reset();
  if (stored_ != record_) mark_dirty(now_ms);
}

void Acceptor::promise(uint64_t term, const Id& candidate, int64_t now_ms) {
  if (term > record_.promised && !is_bound(now_ms)) enter_term(term, candidate, now_ms);
}

bool Acceptor::accept(const View& view, int64_t now_ms) {
  if (view.term < record_.promised) return false;
  // Being bound is no obstacle: this primary's election has shown that all earlier leases are over.
  if (!record_.has_promised(view.term, view.primary)) enter_term(view.term, view.primary, now_ms);
  if (view.stamp() > record_.stamp()) {
    record_.view = view;
    mark_dirty(now_ms);
  }
  return true;
}

void Acceptor::supersede(uint32_t generation, int64_t now_ms) {
  // No primary has this term, so no primary can stream to this replica or heal it.
  refuse_before(uint64_t{generation} << kGenerationShift, now_ms);
}

void Acceptor::refuse_before(uint64_t term, int64_t now_ms) {
  if (term > record_.promised) enter_term(term, Id{}, now_ms);
}

void Acceptor::grant_lease(int64_t asked_ms, int64_t now_ms) {
  CHECK(record_.stamp().term == record_.promised);  // REFUSE_OLDER
  bound_until_ms_ = now_ms + timing_.election_timeout_ms;
  lease_end_ms_ = std::max(lease_end_ms_, asked_ms + timing_.lease_ms());
}

int64_t Acceptor::lease_end_ms() const {
  // The grant is reported only once the promise is stored, because after a restart only the view file says to which
  // primary this replica is bound.
  return stored_.has_promised(record_.promised, record_.promised_to) ? lease_end_ms_ : 0;
}

void Acceptor::release(const Id& successor, int64_t now_ms) {
  bound_until_ms_ = 0;
  successor_ = successor;
  successor_until_ms_ = now_ms + timing_.election_timeout_ms;
}

void Acceptor::enter_term(uint64_t term, const Id& owner, int64_t now_ms) {
  CHECK(term >= record_.promised);  // REFUSE_OLDER
  record_.promised = term;
  record_.promised_to = owner;
  bound_until_ms_ = now_ms + timing_.election_timeout_ms;
  lease_end_ms_ = 0;
  successor_ = {};
  mark_dirty(now_ms);
}

void Acceptor::mark_dirty(int64_t now_ms) {
  if (!dirty_since_ms_) dirty_since_ms_ = now_ms;
}

}  // namespace voldfs::replica::views
