#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "dht/rebalance/task_run.h"

namespace voldfs::dht {

// The room that bricks have for the records which their snapshots need of a mover's changes. Most of these are made
// after the commit, while clients wait, so an attempt takes on only as much work as fits. One thread.
class RecordRoom {
 public:
  // Counts by brick. A record takes an inode and at most a block, and so do a folder of records and a stub.
  using Records = std::map<SubvolumeId, uint64_t>;

  // The most that one brick makes for a change of each of these.
  static constexpr uint64_t kOfDirectory = 3;  // its state, their bucket, and the folder of its names
  static constexpr uint64_t kOfFile = 3;       // its state, its handle, and their bucket
  static constexpr uint64_t kOfName = 2;       // its record and a stub, or a subdirectory's state and its bucket

  // Call within an attempt on these bricks. `movers`: how many may be taking the same room meanwhile.
  static Result<RecordRoom> ask(TaskRun& run, const std::set<SubvolumeId>& bricks, uint64_t movers = 1);

  // Takes all or nothing. A brick that was not asked has no limit. TaskRun::kNoRoomForRecords.
  Result<void> take(const Records& records);
  // For a directory that gets a new record on every brick, and perhaps a new copy in its parent.
  Result<void> take_directory();

 private:
  explicit RecordRoom(TaskRun& run) : run_(&run) {}

  TaskRun* run_;
  Records left_;
};

}  // namespace voldfs::dht
