#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <ctime>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "brick/base/clock.h"
#include "brick/base/id.h"
#include "brick/server/state/access_policy.h"
#include "brick/server/state/notifications.h"
#include "brick/server/state/operation.h"
#include "brick/server/state/slot_file.h"

namespace voldfs::server {

// The open that a remembered answer tells of; open 0: none.
wire::EntryBody opened_by(const wire::ReplyBuilder& reply);

// One client's session with the brick: its lease, its slots, its notifications. Spans connections. Shared by the
// connections' threads; destroyed when the session has ended and the last of them has left. Any thread.
class Session {
 public:
  Session(std::unique_ptr<SlotFile> slots, uint32_t lease_ms, bool restored);

  uint64_t id() const { return id_; }
  const Id& client() const { return client_; }
  // The named key that the session belongs to, and that alone can join it. 0: no named key.
  uint32_t key_number() const { return file_->key_number(); }
  // Whether the client is one of the volume's own programs. A client says so itself, which a key's holder may not.
  bool is_internal() const { return wire::caches_nothing(client_) && key_number() == 0; }
  uint32_t slots() const { return slot_count_; }
  uint32_t lease_ms() const { return lease_ms_; }

  // Prolongs the lease. Sequentially consistent with ended(): a thread that prolongs a session and then finds that it
  // has not ended has done so before the thread that ends it looks at lease_end().
  void touch() { lease_end_.store(boottime_ms() + lease_ms_); }
  int64_t lease_end() const { return lease_end_.load(); }
  int64_t touched_ms() const { return lease_end() - lease_ms_; }
  void save_lease() { file_->set_lease_end(lease_end()); }
  // Whether the client has wire::kFeatureNameRecall. Without it, grants hold as long as the session's lease.
  bool recalls_names() const { return recalls_names_.load(); }
  void set_recalls_names() { recalls_names_.store(true); }
  // Whether the client has wire::kFeatureMoves. Not known of a restored session before its client is back.
  bool follows_moves() const { return follows_moves_.load(); }
  void set_follows_moves() { follows_moves_.store(true); }
  bool handles_barriers() const { return handles_barriers_.load(); }  // likewise, wire::kFeatureBarriers
  void set_handles_barriers() { handles_barriers_.store(true); }
  bool tracks_writes() const { return tracks_writes_.load(); }  // wire::kIoTracksWrites
  void set_tracks_writes() { tracks_writes_.store(true); }
  bool knows_echo() const { return knows_echo_.load(); }  // wire::kFeatureEcho
  void set_knows_echo() { knows_echo_.store(true); }
  bool loses_frames() const { return loses_frames_.load(); }  // wire::kRequestFlagLosesFrames of its last heartbeat
  void set_loses_frames(bool loses) { loses_frames_.store(loses); }
  bool reaches_all() const { return reaches_all_.load(); }  // wire::kRequestFlagReachesAll of its last heartbeat
  void set_reaches_all(bool reaches) { reaches_all_.store(reaches); }
  bool is_restoring() const { return is_restoring_.load(); }  // wire::SnapshotStep::kBeginRestore
  void set_restoring();
  uint32_t grants_ms() const { return recalls_names() ? std::min(lease_ms_, wire::kGrantsMsMax) : lease_ms_; }
  // As touch(), and prolongs the grants too. For heartbeats and new control connections.
  void renew() {
    grants_end_.store(boottime_ms() + grants_ms());
    touch();
  }
  int64_t grants_end() const { return recalls_names() ? grants_end_.load() : lease_end(); }
  bool ended() const { return ended_.load(); }
  void end();
  // Known from an earlier life of the brick, and its client has not yet said (by a heartbeat) that it has reclaimed.
  bool to_reclaim() const { return to_reclaim_.load(std::memory_order_relaxed); }
  void reclaimed() { to_reclaim_.store(false, std::memory_order_relaxed); }

  // After end(): waits until no request of the session changes the disk any more. False: one still does after
  // `within_ms`.
  bool await_idle(uint32_t within_ms);

  // Slots. Every request enters its slot, so that one which was delayed on a lost connection is never carried out after
  // its own repetition or a later request. Of those with `once` the slot also remembers the reply. kGone: the session
  // has ended, or its brick was killed, and nothing of it is begun any more.
  enum class Entry { kRun, kReplay, kBusy, kStale, kGone };
  // kRun: leave() must follow, after finish() or forget() if `once`. Waits up to `wait_ms` for the slot's running
  // request. REQUIRES: slot < slots()
  // `connection`: its number. kStale also if the slot has been used over a newer one since: a client sends a slot's
  // requests over one connection, and over another when that is lost; what still comes over the lost one was sent again
  // long ago. `acts`: it may change something, which await_idle() waits for.
  Entry enter(uint32_t slot, uint64_t sequence, bool once, bool acts, uint64_t connection, int64_t wait_ms);
  // Numbers a connection that joins the session, higher than all before it. Call it before the client hears that it has
  // joined.
  uint64_t number_connection() { return ++last_connection_; }
  // The request changes nothing on the disk from here on: await_idle() need not wait for it.
  void acted(uint32_t slot);
  // After acted(): the request may change the disk again. Call it before looking whether the session has ended.
  void acts(uint32_t slot);
  void leave(uint32_t slot);
  // The open that the slot's request of this sequence has made; open 0: none. REQUIRES: the slot is entered.
  wire::EntryBody opened_by(uint32_t slot, uint64_t sequence) const;
  // For an open whose reply the slot does not keep: notes its number for opened_by(). Returns the one that was
  // noted for the same sequence before, or 0. REQUIRES: the slot is entered.
  uint32_t note_open(uint32_t slot, uint64_t sequence, uint32_t open);
  SlotFile& file() { return *file_; }

  Notifications& notifications() { return notifications_; }

  // Where its control connection came from last (ADDRESS:PORT, or pid:PID of the unix socket), for people.
  void set_peer(const std::string& peer, const ConnectionInfo& connection) {
    const std::lock_guard lock(peer_mutex_);
    peer_ = peer;
    control_connection_ = connection;
  }
  std::string peer() const {
    const std::lock_guard lock(peer_mutex_);
    return peer_;
  }
  // Null: it has had none in this life of the brick.
  std::optional<ConnectionInfo> control_connection() const {
    const std::lock_guard lock(peer_mutex_);
    return control_connection_;
  }
  int64_t since() const { return since_; }  // seconds since 1970, of this life of the brick

  // Counted against kConnectionsPerSessionMax.
  std::atomic<uint32_t> connections{0};
  // Threads in ServerState::await_commit_for().
  std::atomic<uint32_t> stalls{0};
  std::atomic<uint64_t> requests{0}, microseconds{0}, bytes_in{0}, bytes_out{0};

 private:
  struct Slot {
    std::mutex mutex;
    std::condition_variable left;
    bool running = false;     // guarded by mutex
    bool acting = false;      // guarded by mutex: running, and not acted() yet
    uint64_t newest = 0;      // guarded by mutex: the highest sequence that has entered
    uint64_t connection = 0;  // guarded by mutex: the newest that it was used over
    // Of note_open(); for the request that has entered.
    uint64_t open_sequence = 0;
    uint32_t open = 0;
  };

  std::atomic<uint64_t> last_connection_{0};
  const std::unique_ptr<SlotFile> file_;
  const uint64_t id_;
  const Id client_;
  const uint32_t slot_count_;
  const uint32_t lease_ms_;
  std::atomic<int64_t> lease_end_;
  std::atomic<int64_t> grants_end_{boottime_ms()};
  std::atomic<bool> recalls_names_{false};
  std::atomic<bool> follows_moves_{false}, handles_barriers_{false}, tracks_writes_{false};
  std::atomic<bool> knows_echo_{false}, loses_frames_{false}, reaches_all_{false}, is_restoring_{false};
  std::atomic<bool> ended_{false};
  std::atomic<bool> to_reclaim_;
  std::array<Slot, wire::kSlotsMax> slots_;
  Notifications notifications_;
  const int64_t since_ = ::time(nullptr);
  mutable std::mutex peer_mutex_;
  std::string peer_;                                  // guarded by peer_mutex_
  std::optional<ConnectionInfo> control_connection_;  // guarded by peer_mutex_
};

// Notes an operation's intent in its slot; without a slot, nowhere.
class SlotNote : public IntentNote {
 public:
  SlotNote() = default;
  SlotNote(SlotFile& file, uint32_t slot) : file_(&file), slot_(slot) {}
  void write(const Intent& intent) override {
    if (file_ != nullptr) file_->note(slot_, intent);
  }
  void done(wire::ReplyBuilder& reply) override {
    if (file_ == nullptr) return;
    file_->finish_with(slot_, 0, reply);
    done_ = true;
  }
  void withdraw() override {
    if (file_ != nullptr) file_->forget(slot_);
  }
  bool is_done() const { return done_; }

 private:
  SlotFile* file_ = nullptr;
  uint32_t slot_ = 0;
  bool done_ = false;
};

}  // namespace voldfs::server
