#pragma once

#include <map>
#include <set>
#include <span>
#include <vector>

#include "dht/rebalance/hard_links.h"
#include "dht/rebalance/task_run.h"
#include "dht/util/dirent_view.h"

namespace voldfs::dht {

// Adds up what is to move away from the mover's brick, for the estimate of the time left.
Result<void> survey_files(TaskRun& run);

// One look at directories of the mover's brick: moves the files that belong elsewhere, and removes obsolete stubs.
class FilePass {
 public:
  static constexpr size_t kAgainMax = 50'000;

  // `link_floor`: as for HardLinks.
  FilePass(TaskRun& run, Progress::Waiting& waiting, const Id& link_floor)
      : run_(run), waiting_(waiting), links_(link_floor) {}

  Result<void> visit(const Id& dir);
  // Moves what has been collected. Call it after the last visit().
  Result<void> finish();

  // Whether it has met nothing that was to move, and no directory with an older layout.
  bool has_found_nothing() const { return !has_found_any_; }
  // Whether something that was visited is still to be done.
  bool has_work_behind() const;
  // The directories to look at again. If there are too many, or names of a file are missing, all must be.
  const std::set<Id>& again() const { return again_; }
  bool needs_whole_walk() const { return needs_whole_walk_; }
  const std::optional<Id>& link_ceiling() const { return links_.ceiling(); }
  // Files that have stayed because some of their names were not met. A leaving brick has none: it waits for them.
  uint64_t partly_found() const { return partly_found_; }

 private:
  struct Batch {
    std::vector<MovingFile> files;
    std::vector<std::vector<SubvolumeId>> fallbacks;  // for each file
    uint64_t bytes = 0, names = 0;
  };

  Result<void> visit_page(const NodePtr& dir, std::span<const DirentView> page);
  void enqueue(MovingFile file, std::vector<SubvolumeId> bricks);
  Result<void> flush(bool only_full);
  Result<void> move_batch(SubvolumeId target, Batch batch);
  void note_failure(const MovingFile& file, const Error& error);
  void postpone(const MovingFile& file, std::string reason);
  Result<void> postpone_if_unreadable(const Id& dir, const Error& error);
  void look_again(const Id& dir);

  TaskRun& run_;
  Progress::Waiting& waiting_;
  HardLinks links_;
  std::map<SubvolumeId, Batch> batches_;
  std::set<Id> again_;
  uint64_t unflipped_ = 0, partly_found_ = 0;
  bool needs_whole_walk_ = false, has_found_any_ = false;
};

}  // namespace voldfs::dht
