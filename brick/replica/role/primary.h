#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/role/damage_response.h"
#include "brick/replica/role/verifier.h"
#include "brick/replica/tree/recording_disk.h"
#include "brick/server/brick_server.h"
#include "brick/server/state/replica_set.h"

namespace voldfs::replica {

// Describes why and how a primary gives up its role.
struct StepDown {
  const char* reason = "";  // A phrase for the log.
  Id successor{};           // The replica that should take over. If the Id is null, the election decides.
  // If true, the stream of updates is cut at once, so that no further change is replicated, and the successor takes
  // over as after a crash. If false, the running requests first finish on this replica, and their changes are
  // replicated. In both cases replies are blocked, and the clients resend their unanswered requests to the successor.
  bool is_abrupt = false;
};

// The primary role of a replica, for one term (the time from its election until it steps down or is deposed). It runs
// an ordinary BrickServer on top of a RecordingDisk, which turns every change to the files into an update for the
// secondaries. The server knows about replication only through the ReplicaSet interface, which this class implements.
// Most importantly, await_commit() holds back a reply until all replicas on the view's in-sync list have applied the
// preceding updates.
//
// The Primary also owns the Membership, which decides which secondaries are on that list, the Verifier, which compares
// the copies in the background, and the DamageResponse, which handles unreadable or differing copies. A new Primary is
// created for each term, so that none of their state can leak into a later term.
//
// The thread of the RoleSwitch creates the Primary and calls start(). It then polls the two step_down_if methods and
// due_step_down(), and finally calls drain(), stop_server() and stop() in this order. The other methods may be called
// on any thread, unless their comments say otherwise.
class Primary final : public server::ReplicaSet {
 public:
  // `elected` is the view with which this replica has won the election. `context` must outlive this object.
  Primary(Context& context, const View& elected);
  ~Primary() override { stop(); }
  Primary(const Primary&) = delete;
  Primary& operator=(const Primary&) = delete;

  // Starts the replication and the brick server, and returns the server, which is valid until stop(). The call may wait
  // for secondaries. That wait ends when the term ends or block_replies() is called. `elected_ms` is the time of the
  // election, on the clock of boottime_ms().
  Explained<server::BrickServer*> start(server::BrickServerOptions options, int64_t elected_ms);
  // Prevents all further replies to clients in this term. It cannot be undone.
  void block_replies() { term_.commits.close(); }
  // Blocks replies, stops the brick server, and waits up to Timeouts::silence_ms for the secondaries to apply the
  // remaining updates. An abrupt step-down cuts the stream instead of stopping the server, because the running requests
  // may hang on this replica's disk.
  void drain(const StepDown& step_down);
  // Stops the brick server and waits for its running requests, unless drain() has already done so.
  void stop_server() { with_server(&server::BrickServer::stop); }
  // Stops all threads and destroys the server. After it returns, this object does not change the files any more.
  void stop();

  // Requests a step-down if clients have been able to reach a secondary but not this replica for
  // Timeouts::cut_off_ms(), and their hosts outnumber the hosts that this replica serves (see MountReach). Call it
  // every kRoleTickMs, on the thread that called start().
  void step_down_if_cut_off();
  // Requests a step-down if this replica's disk reads slowly and no secondary's disk has recently done so. Call it
  // together with step_down_if_cut_off().
  void step_down_if_slow_to_read();
  // Returns why the term must end, or no value if it should continue. The main reasons are these:
  //
  // - A step-down was requested, the volume is stopping, or the Voter no longer names this replica as the primary.
  // - This replica's disk has failed, or this replica is leaving the set.
  // - A secondary that the set needs has a full disk. As the primary, it can fail requests with an ordinary error.
  // - The preferred replica, which is the first in the volume map, has been in sync for Timeouts::stable_ms().
  std::optional<StepDown> due_step_down() const;
  // Blocks replies, and wakes the RoleSwitch so that it ends the term. Only the first request is recorded.
  void request_step_down(const StepDown& step_down);
  // Returns the secondary that is best suited to take over at once, or a null Id if no secondary could.
  Id best_successor() const { return membership_.best_successor(); }

  uint64_t term() const { return term_.first_view.term; }
  // Returns whether the Sequencer, which records the changes, has seen this replica's disk fail during this term.
  bool has_failed() const { return term_.sequencer.has_failed(); }
  // Returns the position in the stream of updates at which this term starts.
  Position first_position() const { return first_position_; }
  const Sequencer& sequencer() const { return term_.sequencer; }
  Membership& membership() { return membership_; }
  Verifier& verifier() { return verifier_; }
  // Calls `use` with the brick server, which cannot be destroyed during the call. Does nothing if there is no server.
  void with_server(const std::function<void(server::BrickServer&)>& use) const;

  // These methods implement server::ReplicaSet for the threads of the brick server. They are documented in
  // brick/server/state/replica_set.h.
  bool await_commit() override { return term_.commits.await_commit(term_.sequencer.settled_position().index); }
  bool is_serving() const override { return term_.commits.is_serving(); }
  std::optional<StreamPosition> position_to_read(const InodeKey& inode) override;
  void note_small_request(const Thread& thread) override { term_.commits.gate().note_small_request(thread); }
  void note_large_batch(const Thread& thread) override { term_.commits.gate().note_large_batch(thread); }
  size_t await_turn(const Write& write, size_t bytes) override { return term_.commits.gate().await_turn(write, bytes); }
  std::optional<Room> least_room() const override;
  void check_disk(bool is_corrupt, std::string_view name) override;
  void met_unreadable(int dir, std::string_view name) override;
  void count_transfer(size_t bytes) override { term_.client_bytes.fetch_add(bytes, std::memory_order_relaxed); }
  void count_upload(const std::string& address, size_t bytes) override { term_.uploads.add(address, bytes); }
  bool is_searching(const Id& client) const override { return context_.reach.is_searching(client); }
  void scrubbed() override { membership_.note_scrubbed(); }

 private:
  // Returns a secondary that would serve more client hosts than this replica, if there is one. If `assumes_all_follow`
  // is set, it assumes that every client of this primary could reconnect to that secondary.
  std::optional<MountReach::Successor> better_reached(bool assumes_all_follow) const;
  void disk_failed();
  // Cuts the stream and requests a step-down. The cut keeps the error of a failed request from being replicated, so the
  // successor runs the request again instead of repeating the error.
  void step_down_abruptly(const char* reason, const Id& successor);
  DamageResponse::Hooks damage_hooks();
  void checkpoint_periodically();

  Context& context_;
  const Position first_position_;
  Term term_;
  Membership membership_;
  DamageResponse damage_;
  RecordingDisk disk_;
  // The verifier must be declared after the members above, because its constructor starts a thread that uses them.
  Verifier verifier_;
  BackgroundThread checkpoint_thread_;
  bool has_stopped_ = false;
  // The times of the first and the last of the consecutive checks in which step_down_if_cut_off() found this replica
  // cut off.
  int64_t cut_off_since_ms_ = 0, cut_off_seen_ms_ = 0;
  // Whether stop() must declare this copy inexact, so that the next primary heals it.
  std::atomic<bool> demands_heal_{false};

  mutable Mutex<LockLevel::kLeaf> step_down_mutex_;
  std::optional<StepDown> requested_ GUARDED_BY(step_down_mutex_);

  mutable SharedMutex server_mutex_;
  std::unique_ptr<server::BrickServer> server_ GUARDED_BY(server_mutex_);
};

}  // namespace voldfs::replica
