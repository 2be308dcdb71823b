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

// Why and how a term ends.
struct StepDown {
  const char* reason = "";
  Id successor{};  // none: whoever wins the election
  // The successor takes over as after a kill, and runs the requests under way again. Otherwise they finish here first.
  bool is_abrupt = false;
};

// A replica in the role of primary, for one term: the brick server, over a disk that streams its changes.
// start(), drain() and stop() are for one thread, in this order; the rest is for any.
class Primary final : public server::ReplicaSet {
 public:
  Primary(Context& context, const View& elected);
  ~Primary() override { stop(); }
  Primary(const Primary&) = delete;
  Primary& operator=(const Primary&) = delete;

  // May wait for secondaries, until the term ends or block_replies() is called.
  Explained<server::BrickServer*> start(server::BrickServerOptions options, int64_t elected_ms);
  void block_replies() { term_.commits.close(); }
  // Stops serving, and gives the secondaries what they lack. If abrupt, it does not wait for this replica's disk.
  void drain(const StepDown& step_down);
  void stop_server() { with_server(&server::BrickServer::stop); }
  // Afterwards nothing changes the tree.
  void stop();

  // Requests the retirement if another replica has been better reached by the mounts for a while. Call it every
  // kRoleTickMs, on the thread of start().
  void step_down_if_cut_off();
  // Likewise if this replica's disk has become slow to read, and no secondary's has.
  void step_down_if_slow_to_read();
  // Nothing: the term should go on.
  std::optional<StepDown> due_step_down() const;
  // The first request wins.
  void request_step_down(const StepDown& step_down);
  Id best_successor() const { return membership_.best_successor(); }

  uint64_t term() const { return term_.first_view.term; }
  bool has_failed() const { return term_.sequencer.has_failed(); }
  Position first_position() const { return first_position_; }
  const Sequencer& sequencer() const { return term_.sequencer; }
  Membership& membership() { return membership_; }
  Verifier& verifier() { return verifier_; }
  // Does nothing while there is no server.
  void with_server(const std::function<void(server::BrickServer&)>& use) const;

  bool await_commit() override { return term_.commits.await_commit(term_.sequencer.settled_position().index); }
  bool is_serving() const override { return term_.commits.is_serving(); }
  std::optional<StreamPosition> position_to_read(const InodeKey& inode) override;
  void note_small_request() override { term_.commits.gate().note_small_request(); }
  size_t await_turn(const Write& write, size_t bytes) override { return term_.commits.gate().await_turn(write, bytes); }
  std::optional<Room> least_room() const override { return term_.commits.least_room(); }
  void check_disk(bool is_corrupt, std::string_view name) override;
  void met_unreadable(int dir, std::string_view name) override;
  void count_transfer(size_t bytes) override { term_.client_bytes.fetch_add(bytes, std::memory_order_relaxed); }
  void count_upload(const std::string& address, size_t bytes) override { term_.uploads.add(address, bytes); }
  bool is_searching(const Id& client) const override { return context_.reach.is_searching(client); }
  void scrubbed() override { membership_.note_scrubbed(); }

 private:
  // With `assumes_all_follow`, the result is the successor if every mount that is served here can reach it.
  std::optional<MountReach::Successor> better_reached(bool assumes_all_follow) const;
  void disk_failed();
  // Cuts the stream before a request can note its error in its slot.
  void step_down_abruptly(const char* reason, const Id& successor);
  DamageResponse::Hooks damage_hooks();
  void checkpoint_periodically();

  Context& context_;
  const Position first_position_;
  Term term_;
  Membership membership_;
  DamageResponse damage_;
  RecordingDisk disk_;
  Verifier verifier_;  // last of these, because its thread uses the others
  BackgroundThread checkpoint_thread_;
  bool has_stopped_ = false;
  int64_t cut_off_since_ms_ = 0, cut_off_seen_ms_ = 0;  // the first and the last of an unbroken row of such looks
  std::atomic<bool> demands_heal_{false};               // once the term has ended

  mutable Mutex<LockLevel::kLeaf> step_down_mutex_;
  std::optional<StepDown> requested_ GUARDED_BY(step_down_mutex_);

  mutable SharedMutex server_mutex_;
  std::unique_ptr<server::BrickServer> server_ GUARDED_BY(server_mutex_);
};

}  // namespace voldfs::replica
