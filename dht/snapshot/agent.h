#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/config/snapshot_schedule.h"
#include "brick/client/brick_client.h"
#include "dht/repair/stop_limit.h"

namespace voldfs::dht {

class Volume;

// The connection options, intervals and timeouts of a SnapshotAgent. All `_ms` members are durations, and only tests
// change them.
struct SnapshotAgentOptions {
  // The options for the agent's connections to the bricks. The agent sets `client.secret`, with which it authenticates,
  // to the result of Brick::servers_key().
  client::ClientOptions client{};
  // How often the active agent (see SnapshotAgent) checks whether the volume's configuration has changed or a task is
  // due.
  int64_t poll_interval_ms = 500;
  // How often the active agent synchronizes the snapshot list between the bricks. The other agents check the volume's
  // configuration at this interval.
  int64_t sync_interval_ms = 3'000;
  // How long the agent waits before it retries a scheduled snapshot that has failed. If the period of the schedule is
  // shorter, it waits for that period instead.
  int64_t retry_delay_ms = 30'000;
  // An attempt to take a snapshot that is still incomplete after this time counts as abandoned, and is aborted.
  int64_t abandon_timeout_ms = 600'000;
  // A snapshot counts as in use for a while after a client has last used it. That duration is one period of the
  // schedule, but at least in_use_min_ms and at most in_use_max_ms.
  int64_t in_use_min_ms = 10'000, in_use_max_ms = 600'000;
  // The longest time for which the deletion of an expired snapshot is deferred because the snapshot is in use.
  int64_t deferral_max_ms = 86'400'000;
};

// Performs the background work for the snapshots of one volume. The agent has three tasks:
//
// - It takes the snapshots that the volume's schedule calls for, and deletes the scheduled snapshots that have expired.
//   A mirror gets its snapshots from its source instead, and its schedule only expires them.
// - It synchronizes the snapshot list. Every brick (a storage directory and the process that serves it) stores a copy
//   of that list, and a brick that was offline has missed changes.
// - It aborts attempts to take a snapshot that were abandoned halfway, for example because voldctl was killed. The
//   bricks can then free what they have saved for those attempts.
//
// Each voldbrick process that serves clients runs an agent. In a replica set, which counts as one brick, only the
// primary serves clients and runs one. Only one agent of a volume is active: the one on the "root's home", which is the
// brick that stores the authoritative metadata of the root directory. That brick also decides which snapshots exist.
// The other agents are idle, and so are all agents of a volume that is stopped or does not have snapshots enabled. An
// idle agent only watches the volume map (the volume's configuration) and opens no connections.
//
// The agent runs in the brick so that the schedule works while the management daemon is down. The agent is an ordinary
// client of all bricks, and uses the same functions as voldctl (control.h). It stores nothing on disk, so after a
// restart or a failover the next agent simply continues from the snapshot list. Errors are logged, and the task is
// retried later.
//
// The constructor starts a thread that does all of the work, and the destructor joins it. One thread must create, stop
// and destroy the agent.
class SnapshotAgent {
 public:
  // Gives the agent access to the brick in whose process it runs. The agent's thread calls these functions.
  struct Brick {
    // The brick's number in the volume map.
    uint16_t ordinal = 0;
    // Returns a counter that the brick increments whenever it accepts a new volume map. The agent calls map() only when
    // this counter has changed.
    std::function<uint64_t()> maps_taken{};
    // Returns the current volume map as JSON.
    std::function<std::string()> map{};
    // Returns the servers' key, a secret that ordinary clients never receive. A client must authenticate with this key
    // to take or delete a snapshot. The result is empty if the brick does not have the key.
    std::function<std::vector<uint8_t>()> servers_key{};
    // These two start and end the work of a mirror (see MirrorSupervisor), and may be empty. The active agent calls the
    // first after each synchronization of the list, and an idle agent calls the second.
    std::function<Explained<void>(Volume& volume, const SnapshotList& list)> supervise_mirror{};
    std::function<void()> stop_mirror{};
  };

  SnapshotAgent(Brick brick, SnapshotAgentOptions options);
  // Waits briefly for the thread to finish its current request, and then closes the thread's connections, so that the
  // request fails and the thread can be joined.
  ~SnapshotAgent();

  // Tells the thread to start no new work, and returns without waiting for it.
  void ask_to_stop() { thread_.stop(); }

 private:
  void run();
  // Parses the brick's volume map if it has changed, and sets map_ and schedule_.
  void refresh_map();
  void run_due_tasks(const VolumeMap& map);
  // Connects to the bricks if necessary, synchronizes their snapshot lists, and stores the result in list_.
  Explained<void> sync_list(const VolumeMap& map);
  // Deletes a mirror's expired snapshots if it has got a new one.
  Explained<void> expire_mirrored();
  // Takes a scheduled snapshot, and then deletes the expired ones. If the volume already has the maximum number of
  // snapshots, it first deletes enough expired ones to allow a new one.
  Explained<void> take_scheduled();
  // Deletes at most `count_max` expired snapshots. A restore starts by taking an "undo snapshot" of the current state.
  // While an undo snapshot that is less than a day old exists, the restore may have to be repeated, so this function
  // deletes nothing unless the volume has nearly the maximum number of snapshots.
  Explained<void> delete_expired(size_t count_max);
  // Removes the snapshots that clients are using from `expired`, so that they are not deleted yet. `listed` is the
  // number of all snapshots of the volume, including the expired ones.
  void defer_snapshots_in_use(std::vector<Snapshot>& expired, size_t listed);
  // Aborts the attempts to take a snapshot that have been incomplete for at least abandon_timeout_ms.
  Explained<void> abort_abandoned();
  // Logs the error in `outcome`, unless the previous run of `task` failed with the same error. Returns true if
  // `outcome` is a success.
  bool log_outcome(const char* task, const Explained<void>& outcome);

  const Brick brick_;
  const SnapshotAgentOptions options_;

  // Only the agent's thread accesses the members from here to deferred_since_ms_.

  // The value of Brick::maps_taken() when the map was last read.
  std::optional<uint64_t> maps_taken_;
  // The volume map. It is empty while this agent is idle.
  std::optional<VolumeMap> map_;
  SnapshotSchedule schedule_;
  // The connections to the bricks. Null while the agent is idle, and after a failed synchronization.
  std::unique_ptr<Volume> volume_;
  // The snapshot list as of the last synchronization.
  SnapshotList list_;
  // The value of `list_.next` when expire_mirrored() last succeeded.
  uint32_t expired_at_next_ = 0;
  // The earliest time at which each task may run again, on the clock of boottime_ms().
  int64_t next_sync_ms_ = 0, next_take_ms_ = 0, next_abort_ms_ = 0;
  // Maps the name of a task to the error of its last run, which is empty after a success.
  std::map<std::string, std::string> last_errors_;
  // Maps the number of an expired snapshot to the boottime_ms() at which its deletion was first deferred.
  std::map<uint32_t, int64_t> deferred_since_ms_;

  // Limits how long the destructor waits for the thread, by canceling the thread's connections after a short delay.
  StopLimit stop_limit_;
  BackgroundThread thread_;
};

}  // namespace voldfs::dht
