#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "brick/server/state/operation.h"
#include "brick/server/state/session.h"

namespace voldfs::server {

// All sessions of a brick. Any thread; mutex_ is a leaf lock, held for look-ups alone.
class Sessions {
 public:
  // Drops what the brick holds for a session: opens, locks. May be called twice for one.
  using CleanUp = std::function<void(uint64_t session)>;

  // Takes the place of the lease for the sessions to which it applies.
  struct LockTimeout {
    int64_t length_ms = 0;
    std::function<bool(const Session&)> applies;  // called without the mutex
  };

  // `dot`: descriptor of `.voldfs`, outlives this. `boot`: the host's.
  Sessions(int dot, const Id& boot, uint32_t lease_ms, CleanUp clean_up);

  // At the start, before anybody connects: takes up the sessions that an earlier life of the brick has left, and
  // settles what their slots noted without a result. Those of an earlier boot of the host have ended.
  Result<void> load(store::Store& store, IntentRecovery recover_intent);
  // Removes the files of these. Until then they tell a further restart that clients may still believe something.
  void end_grace();

  // Starts a session, after the last requests of the client's earlier sessions have ended: so the new one finds what
  // they have done. EAGAIN: one of them takes longer than kSlotWaitMs. EUSERS: kSessionsMax are there. A full disk is
  // no reason to fail: the session then lives in memory alone.
  Result<std::shared_ptr<Session>> create(const Id& client, uint32_t key_number = 0);
  // null: unknown, ended, or another client's.
  std::shared_ptr<Session> find(uint64_t id, const Id& client) const;
  std::shared_ptr<Session> find(uint64_t id) const;  // null: unknown, or ended
  void end(const std::shared_ptr<Session>& session);
  // The client itself says that its mount has ended; remembered for as long as a lease.
  void note_bye(uint64_t id);
  bool said_bye(uint64_t id) const;
  // A client says that it has left something undone: counts it among died().
  void note_unfinished() { ++died_; }
  // Until when (CLOCK_BOOTTIME, ms) the session's client may believe what it was told, if it hears nothing more. That
  // holds also after the session's end, unless the client has said kBye. 0: it believes nothing any more.
  int64_t believes_until(uint64_t id) const;
  // For a thread that has just finished an operation of a session that ended meanwhile: it may have left an open or a
  // lock.
  void clean_up(uint64_t session) { clean_up_(session); }

  // Ends the sessions that have been silent for too long, and writes the others' leases down. Returns how many ended.
  // To be called several times within the shorter of the two times: when it was not, all leases begin anew.
  size_t expire(const std::optional<LockTimeout>& lock_timeout = std::nullopt);
  // Whether the client may have had locks when the brick's earlier life ended, so that it may reclaim them. Locks of a
  // session that had ended by then may have been given to another client since.
  bool had_locks(const Id& client) const { return lock_holders_.contains(client); }
  // The same for write grants.
  bool had_write_grants(const Id& client) const { return writers_.contains(client); }
  // Whether such a client, other than this one, may still reclaim some. Meaningful during the grace period.
  bool awaits_writer(const Id& but) const;
  bool awaits_lock_holder() const;
  // Its session file cannot be made to say that others have written since.
  bool has_writer_of_earlier_boot() const;
  // Whether all sessions of the earlier life have reclaimed or ended. Always false after a reboot of the host, which
  // has ended the sessions: whether their clients come back is not known before the grace period is over.
  bool all_reclaimed() const;
  // How many sessions have ended without a kBye: such a client may have left something half done.
  uint64_t died() const { return died_.load(std::memory_order_relaxed); }
  std::vector<std::shared_ptr<Session>> all() const;

  // As if the process had been killed: nothing is written any more. For tests.
  void freeze();

 private:
  std::vector<std::shared_ptr<Session>> ended_of(const Id& client);
  Result<std::unique_ptr<SlotFile>> make_file(uint64_t id, const Id& client, uint32_t key_number);
  bool is_absent(uint64_t id) const;
  void remove_file(const std::string& name);

  const int dot_;
  const Id boot_;
  const uint32_t lease_ms_;
  const CleanUp clean_up_;
  std::atomic<bool> frozen_{false};
  std::atomic<uint64_t> died_{0};
  std::atomic<int64_t> looked_ms_{boottime_ms()};  // expire()
  std::vector<std::string> of_earlier_boot_;       // load() alone sets it
  std::unordered_map<Id, uint64_t> lock_holders_;  // as writers_; 0 also for a damaged one
  std::unordered_map<Id, uint64_t> writers_;       // load() alone sets it; their sessions, 0 for one of an earlier boot
  mutable std::mutex mutex_;
  std::unordered_map<uint64_t, std::shared_ptr<Session>> sessions_;  // guarded by mutex_
  std::vector<std::weak_ptr<Session>> ended_;  // guarded by mutex_: those that somebody still works for
  struct Ended {
    int64_t lease_end;  // until then it is remembered
    bool said_bye;
  };
  std::unordered_map<uint64_t, Ended> lately_ended_;  // guarded by mutex_; by id
};

}  // namespace voldfs::server
