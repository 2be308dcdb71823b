#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/heal/heal_source.h"
#include "brick/replica/role/link_opener.h"
#include "brick/replica/role/update_conflict.h"

namespace voldfs::replica {

// The progress of a Peer (the primary's connection to one secondary), copied at one moment.
struct PeerState {
  enum class Phase : uint8_t {
    kAway,         // There is no connection, or the secondary does not follow this term.
    kUnavailable,  // It has declined the connection, for example because it is stopping or its disk has failed.
    kNeedsHeal,    // It cannot continue from the resend buffer, and is waiting for a heal.
    kHealing,
    kStreaming,
  };
  // Describes the heal that is running, or else the last one.
  struct Heal {
    std::shared_ptr<const HealProgress> progress;  // Null if no heal has started.
    int64_t began_ms = 0, ended_ms = 0;            // Times of boottime_ms(). `ended_ms` is 0 during the heal.
    std::string error;                             // Why the last finished heal failed. Empty if it succeeded.
  };

  Id replica;  // The secondary's id in the volume map.
  Id voter{};  // Its id in views and elections. It is null until the secondary has responded.
  Phase phase = Phase::kAway;
  int64_t phase_began_ms = 0;  // A time of boottime_ms().
  // Whether it needs a heal because its disk had no space for an update.
  bool is_full = false;
  // Whether it responds and has a complete copy, even an outdated one, so that an administrator could promote it.
  bool is_promotable = false;
  // Whether its last heal has postponed the comparison of some file data. That happens after all replicas have lost
  // power, so that the set can serve sooner. The secondary needs a second heal later.
  bool is_provisional = false;
  // Whether that second heal is due. The secondary gets no stream until it has been healed.
  bool is_second_heal_requested = false;
  // The checkpoint that it must complete before it may join the in-sync list (the replicas that every reply waits for).
  Position join_checkpoint{};
  // Has a value if it reported, when it last connected, that it has refused an update.
  std::optional<Refusal> refusal{};
  // The number of streams to it that have started in this term.
  uint64_t streams = 0;
  Heal heal{};
  // The number of successful heals in this term, and the bytes that all heals before `heal` have sent.
  uint64_t heals = 0, earlier_heals_sent_bytes = 0;
};

// Keeps one secondary up to date on behalf of the primary. A Peer has a thread that repeats these steps:
//
// 1. It connects to the secondary, which reports the condition of its copy and its position in the stream of updates.
// 2. If the primary's resend buffer still contains all later updates, it streams them until the connection ends.
// 3. Otherwise it waits until a stored view excludes the secondary, and then heals it by comparing and copying files.
//
// The wait in step 3 is necessary because a partly healed copy is inconsistent, and a replica on the in-sync list could
// be elected. The Peer never changes the view itself. It only publishes its state, and the Membership acts on that.
//
// The MemberTable creates a Peer for each other data replica, for at most one term. Each has its own thread, so a slow
// secondary does not delay the stream to another. The public methods may be called on any thread.
class Peer {
 public:
  // Starts the thread. The thread calls `on_change` whenever the view may have to change. `has_spare` returns whether
  // another secondary is promotable. If none is, a heal first checks that the primary can read what it has to copy.
  Peer(Term& term, const Id& replica, std::function<void()> on_change, std::function<bool()> has_spare);
  // Waits for the thread to exit.
  ~Peer() { stop(); }
  Peer(const Peer&) = delete;
  Peer& operator=(const Peer&) = delete;

  PeerState state() const;
  // Makes the thread retry at once if it is pausing between two attempts.
  void wake() { thread_.notify(); }
  // Drops the connection, which aborts a stream or a heal. The thread then connects again.
  void reconnect() { opener_.cut(); }
  // Ends the stream to a provisional secondary, so that it leaves the in-sync list and gets its second heal. It
  // does nothing if the secondary is not provisional.
  void request_second_heal();
  // Returns the TCP byte counts of the current connection.
  Transit transit() { return opener_.transit(); }
  // A heal normally throttles the clients' writes if it cannot catch up with them. Setting `is_slow` disables that
  // throttling.
  void set_slow(bool is_slow) { is_slow_ = is_slow; }
  // Asks the thread to exit, and does not wait for it. has_stopped() returns true once the thread has finished.
  void stop();
  bool has_stopped() const { return has_stopped_.load(); }

 private:
  void run();
  // Connects once, and streams or heals. Returns the pause in milliseconds before the next attempt, as do stream() and
  // try_heal().
  int64_t attempt();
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
  // Only the thread uses these three members.
  int64_t redial_ms_ = kRedialFirstMs, heal_retry_ms_ = kHealRetryFirstMs;
  bool holds_deferred_ = false;     // Whether this peer must release Term::deferred.
  std::shared_ptr<Link> attached_;  // The link that is attached to the CommitTracker, or null.

  mutable Mutex<LockLevel::kLeaf> mutex_;
  PeerState state_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
