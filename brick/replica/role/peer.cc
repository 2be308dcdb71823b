#include "brick/replica/role/peer.h"

#include <spdlog/spdlog.h>

#include "brick/base/check.h"
#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"
#include "brick/replica/role/stream_heal_host.h"
#include "brick/replica/stream/stream_sender.h"
#include "brick/replica/tree/lost_and_found.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

Peer::Peer(Term& term, const Id& replica, std::function<void()> on_change, std::function<bool()> has_spare)
    : term_(term),
      replica_(replica),
      on_change_(std::move(on_change)),
      has_spare_(std::move(has_spare)),
      opener_(term),
      state_{replica} {
  thread_.start("peer", [this] { run(); });
}

PeerState Peer::state() const {
  const MutexLock lock(mutex_);
  return state_;
}

void Peer::stop() {
  thread_.stop();
  opener_.cancel();
}

void Peer::request_second_heal() {
  {
    const MutexLock lock(mutex_);
    if (!state_.is_provisional || std::exchange(state_.is_second_heal_requested, true)) return;
  }
  reconnect();
  wake();
}

// REQUIRES: The secondary gets no stream, and replies do not wait for it.
void Peer::release_deferred() {
  if (!std::exchange(holds_deferred_, false)) return;
  {
    const MutexLock lock(mutex_);
    state_.is_second_heal_requested = true;
  }
  term_.deferred.release();
}

void Peer::run() {
  const store::RootScope root;
  while (thread_.wait(attempt())) {
  }
  detach();
  has_stopped_ = true;
}

int64_t Peer::attempt() {
  if (const PeerState own = state(); own.is_second_heal_requested) {
    detach();
    if (!term_.commits.follower(own.voter).is_awaited) release_deferred();
  }
  // A connection attempt to an offline server cannot be canceled, and would delay the end of the term.
  const auto is_this = [this](const Id& voter) { return is_same_replica(voter, replica_); };
  const bool is_reachable = std::ranges::any_of(term_.context.voter.state().reachable, is_this);
  auto opened = is_reachable ? opener_.open(replica_, LinkKind::kStream) : fail(EHOSTDOWN);
  if (!opened || opened->greeting.answer == Greeting::Answer::kOtherTerm) {
    if (state().phase != PeerState::Phase::kUnavailable) enter(PeerState::Phase::kAway);
    return next_redial_ms();
  }
  const Id voter = opened->link->peer();
  if (attached_ && attached_->peer() != voter) enter(PeerState::Phase::kAway);
  const Greeting& greeting = opened->greeting;
  std::optional<Refusal> refusal;
  if (greeting.has_refused != 0) {
    // An inode that cannot be read counts as lost, like one that is gone.
    const Tree& tree = term_.context.copy.tree();
    auto is_lost = tree.is_lost_or_unlinked(opened->obstacle);
    if (is_lost == false) is_lost = is_in_lost_and_found(tree, opened->obstacle);
    refusal = {greeting.position, greeting.is_confirmed != 0 || (is_lost ? *is_lost : is_disk_error(is_lost.error()))};
  }
  {
    const MutexLock lock(mutex_);
    state_.voter = voter;
    state_.refusal = refusal;
    state_.is_full |= greeting.is_full != 0;
    state_.is_promotable = opened->is_accepted() && greeting.condition != Condition::kUnusable;
  }
  if (!opened->is_accepted()) {
    enter(PeerState::Phase::kUnavailable);
    return next_redial_ms();
  }
  if (greeting.condition == Condition::kExact && !refusal && !state().is_second_heal_requested) {
    if (const auto cursor = term_.commits.attach(*opened->link, greeting.position)) return stream(*opened, *cursor);
  }
  opened->link.reset();
  // A primary that has lost its metadata files cannot heal, so it checks them before it removes a replica for a heal.
  if (term_.context.copy.tree().metadata_watch().check_erased()) return next_redial_ms();
  enter(PeerState::Phase::kNeedsHeal);
  // Replies wait for the secondary until a stored view excludes it, and do not wait for it again until it streams.
  if (term_.commits.follower(voter).is_awaited) return kRedialLastMs;
  release_deferred();
  if (waits_for_provisional()) return kRoleTickMs;
  std::unique_lock turn(term_.healing, std::defer_lock);
  const bool may_heal =
      greeting.condition == Condition::kUnusable || turn.try_lock() || may_heal_out_of_turn(greeting.position);
  return may_heal ? try_heal(voter) : next_redial_ms();
}

// After a provisional heal, other heals wait. They would compete for the disks with the start of the set, and with the
// sessions that all mounts then open at once.
bool Peer::waits_for_provisional() const {
  return term_.deferred.is_held() && boottime_ms() - state().phase_began_ms < term_.context.timeouts.stall_ms();
}

// Returns whether the heal may be provisional, by the rules of tests/models/blackout.pml. The set must be able to spare
// a replica, or the second heal could never take place.
bool Peer::may_defer(const OpenLink& opened) const {
  const View& first = term_.first_view;
  return term_.follows_total_power_loss && first.is_in_sync(opened.link->peer()) && !term_.commits.may_have_served() &&
         opened.greeting.may_defer != 0 && opened.greeting.condition != Condition::kUnusable &&
         goal_of(*term_.context.directory).data_replicas() > first.min_in_sync;
}

// Returns whether this heal is short, and has already waited long for another replica's heal.
bool Peer::may_heal_out_of_turn(Position position) const {
  if (boottime_ms() - state().phase_began_ms < term_.context.timeouts.slow_ms()) return false;
  return term_.commits.flushed() <= position.index + kShortHealRecords;
}

int64_t Peer::stream(const OpenLink& opened, ResendBuffer::Cursor cursor) {
  attached_ = opened.link;
  Link& link = *opened.link;
  const int64_t began_ms = boottime_ms();
  if (!term_.commits.follower(link.peer()).is_awaited) {
    const Position checkpoint = term_.sequencer.checkpoint({});
    const MutexLock lock(mutex_);
    state_.join_checkpoint = checkpoint;
  }
  enter(PeerState::Phase::kStreaming);
  const Error end = send_stream(link, cursor, term_.context.copy.buffer(), term_.commits, on_change_);
  link.shut_down();
  spdlog::info("stream_ended replica={} error={}", replica_.uuid(), end.code);
  const FollowerState follower = term_.commits.follower(link.peer());
  const bool has_lasted = boottime_ms() - began_ms >= kRedialLastMs;
  if (has_lasted || follower.report.applied > opened.greeting.position.index) redial_ms_ = kRedialFirstMs;
  // A change of the secret or the encryption closes all links at once. The set keeps serving, because the phase becomes
  // kAway only if the next attempt fails. Replies wait for the replica either way.
  if (has_lasted && follower.is_awaited) return 0;
  enter(PeerState::Phase::kAway);
  return next_redial_ms();
}

void Peer::detach() {
  if (attached_) term_.commits.detach(attached_->peer());
  attached_.reset();
}

int64_t Peer::try_heal(const Id& voter) {
  LocalCopy& copy = term_.context.copy;
  // The term is about to end if the primary's copy is not intact.
  if (!term_.is_intact()) return kRedialLastMs;
  const VoterState votes = term_.context.voter.state();
  CHECK(!term_.lasts_in(votes) || !votes.led->is_in_sync(voter));  // DIRECTION
  const auto opened = opener_.open(replica_, LinkKind::kHeal);
  if (!opened || !opened->is_accepted() || opened->link->peer() != voter) return next_redial_ms();
  spdlog::info("heal_begins replica={} condition={} position={}", replica_.uuid(),
               to_string(opened->greeting.condition), to_string(opened->greeting.position));
  const auto progress = std::make_shared<HealProgress>();
  {
    const MutexLock lock(mutex_);
    if (state_.heal.progress) state_.earlier_heals_sent_bytes += state_.heal.progress->bytes_sent.load();
    state_.heal = {progress, boottime_ms(), 0, state_.heal.error};
    state_.is_full = false;
    state_.is_promotable = false;
  }
  enter(PeerState::Phase::kHealing);
  StreamHealHost host(term_, {voter}, &is_slow_);
  // Without a spare copy, a read error halfway through the heal would leave the set without any complete copy.
  const HealOptions options{.may_defer = may_defer(*opened),
                            .reads_first = opened->greeting.condition != Condition::kUnusable && !has_spare_()};
  Pacer::Job job(term_.context.directory->pacer(), JobKind::kHeal);
  host.pace_with(job, *progress);
  const auto healed = heal(copy.tree(), copy.journal(), copy.quarantine(), *opened->link, host, *progress, options);
  {
    const MutexLock lock(mutex_);
    state_.heal.ended_ms = boottime_ms();
    state_.heal.error = healed ? "" : healed.error();
    state_.is_promotable = healed.has_value();
    if (healed) ++state_.heals;
    holds_deferred_ = host.has_deferred();
    if (healed || holds_deferred_) state_.is_provisional = holds_deferred_, state_.is_second_heal_requested = !healed;
  }
  if (!healed) {
    spdlog::warn("heal_failed replica={} reason=\"{}\"", replica_.uuid(), healed.error());
    enter(PeerState::Phase::kNeedsHeal);
    return std::exchange(heal_retry_ms_, std::min(2 * heal_retry_ms_, kHealRetryLastMs));
  }
  spdlog::info("heal_ended replica={} full={} rounds={} items={} bytes_sent={} provisional={}", replica_.uuid(),
               progress->is_full.load(), progress->round.load(), progress->items_done.load(),
               progress->bytes_sent.load(), holds_deferred_);
  heal_retry_ms_ = kHealRetryFirstMs;
  return 0;
}

void Peer::enter(PeerState::Phase phase) {
  if (phase != PeerState::Phase::kStreaming) detach();
  {
    const MutexLock lock(mutex_);
    if (phase == PeerState::Phase::kStreaming) ++state_.streams;
    if (phase == PeerState::Phase::kAway) state_.is_promotable = false;
    if (std::exchange(state_.phase, phase) == phase) return;
    state_.phase_began_ms = boottime_ms();
  }
  on_change_();
}

int64_t Peer::next_redial_ms() { return std::exchange(redial_ms_, std::min(2 * redial_ms_, kRedialLastMs)); }

}  // namespace voldfs::replica
