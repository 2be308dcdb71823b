#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/heal/heal_source.h"
#include "brick/replica/role/update_conflict.h"
#include "brick/replica/role/link_opener.h"

namespace voldfs::replica {

struct PeerState {
  enum class Phase : uint8_t { kAway, kUnavailable, kNeedsHeal, kHealing, kStreaming };
  // The running heal, or the last one.
  struct Heal {
    std::shared_ptr<const HealProgress> progress;  // null: there was none
    int64_t began_ms = 0, ended_ms = 0;
    std::string error;  // of the last one that has ended
  };

  Id replica;  // as in the map
  Id voter{};  // none: it has not answered yet
  Phase phase = Phase::kAway;
  int64_t phase_began_ms = 0;
  bool is_full = false;                   // it needs the heal because its disk had no room for an update
  bool is_promotable = false;             // it answers, and has a whole copy, which may be outdated
  bool is_provisional = false;            // a heal has deferred data, and no other one has ended since
  bool is_second_heal_requested = false;  // so it streams no more before that
  Position join_checkpoint{};             // that it must complete before it joins
  std::optional<Refusal> refusal{};       // by its last greeting
  uint64_t streams = 0;                   // that have begun
  Heal heal{};
  uint64_t heals = 0, earlier_heals_sent_bytes = 0;
};

// A primary's thread for one other data replica. It streams to the replica whenever that is possible. Otherwise it
// waits until the replica is not awaited any more, and heals it. Any thread.
class Peer {
 public:
  // `on_change` is called when the view may have to change. `has_spare`: whether another secondary is promotable.
  Peer(Term& term, const Id& replica, std::function<void()> on_change, std::function<bool()> has_spare);
  ~Peer() { stop(); }
  Peer(const Peer&) = delete;
  Peer& operator=(const Peer&) = delete;

  PeerState state() const;
  // Ends a pause between two attempts.
  void wake() { thread_.notify(); }
  // Drops the connection, and makes a new one.
  void reconnect() { opener_.cut(); }
  // Has a provisional replica leave for its second heal.
  void request_second_heal();
  Transit transit() { return opener_.transit(); }
  // The heal of a slow replica does not slow the writers down.
  void set_slow(bool is_slow) { is_slow_ = is_slow; }
  // Does not wait.
  void stop();
  bool has_stopped() const { return has_stopped_.load(); }

 private:
  void run();
  int64_t attempt();  // returns the pause before the next one
  int64_t stream(const OpenLink& opened, ResendBuffer::Cursor cursor);
  void detach();
  bool may_heal_out_of_turn(Position position) const;
  bool waits_for_provisional() const;
  bool may_defer(const OpenLink& opened) const;
  void release_deferred();
  int64_t try_heal(const Id& voter);
  void enter(PeerState::Phase phase);
  int64_t next_redial_ms();

  Term& term_;
  const Id replica_;
  const std::function<void()> on_change_;
  const std::function<bool()> has_spare_;
  LinkOpener opener_;
  std::atomic<bool> has_stopped_{false}, is_slow_{false};
  int64_t redial_ms_ = kRedialFirstMs, heal_retry_ms_ = kHealRetryFirstMs;  // the thread's
  bool holds_deferred_ = false;                                             // likewise
  std::shared_ptr<Link> attached_;                                          // likewise; what the commit tracker has

  mutable Mutex<LockLevel::kLeaf> mutex_;
  PeerState state_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
