#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/log/journal.h"
#include "brick/replica/stream/record.h"
#include "brick/replica/stream/resend_buffer.h"
#include "brick/replica/tree/prefetcher.h"
#include "brick/replica/tree/shared_space.h"
#include "brick/replica/tree/tree.h"
#include "brick/replica/verify/comparison_responder.h"

namespace voldfs::replica {

// Owns one replica's copy of the files, together with the state that replication keeps about it:
//
//   Tree           gives access to the files by inode keys, which are the same on all replicas.
//   Journal        stores the copy's position in the stream of changes, and logs what has changed or may change.
//   Quarantine     records damage, and keeps the data that a repair has replaced.
//   ResendBuffer   holds the newest records of the stream in memory.
//   Prefetcher     reads from the disk what an upcoming change will need.
//
// The replica opens one LocalCopy at startup (an arbiter stores no files and has none). The Sequencer uses it while the
// replica is the primary, and the Follower while it is a secondary. The object outlives these roles, so that a failover
// keeps the position (the last change that the copy contains) and the buffered records. Any thread may call any method.
class LocalCopy {
 public:
  // Opens the copy. `root` is the brick's directory and `dot` is its `.voldfs` directory; both descriptors must stay
  // open while the object exists. `host_boot` is the server's boot id, which reveals whether the page cache has
  // survived since the last run.
  static Explained<std::unique_ptr<LocalCopy>> open(int root, int dot, const Id& host_boot);
  LocalCopy(std::unique_ptr<Tree> tree, std::unique_ptr<Journal> journal, std::unique_ptr<Quarantine> quarantine);
  ~LocalCopy() { await_checkpoints(); }

  Tree& tree() { return *tree_; }
  Journal& journal() { return *journal_; }
  Quarantine& quarantine() { return *quarantine_; }

  // Returns references to the parts that are needed to compare this copy with those of other replicas.
  ComparedCopy as_compared_copy() { return {*tree_, *quarantine_, sweeps_, journal_->changes()}; }
  Prefetcher& prefetcher() { return prefetcher_; }
  ResendBuffer& buffer() { return buffer_; }

  // Returns true if the tree is exactly at the journal's position, which is required to apply further records.
  bool is_exact() const { return journal_->state().condition == Condition::kExact; }

  // Returns the kind of reflinks with which this copy can follow kClone updates. That is none while a file is marked as
  // damaged, because its clone would contain the damage without the mark.
  Reflinks usable_reflinks() const {
    return quarantine_->has_unrepaired() ? Reflinks::kNone : tree_->shared_space().reflinks();
  }

  // Marks this copy of `items` (entries, attributes and ranges) as damaged, and requests a heal, in which the primary
  // sends the differences. That heal compares the whole inodes, and saves what it replaces in the quarantine. The
  // method also requests a sweep (a comparison of all metadata) to find further damage. It waits for the disk.
  void accept_repair(std::span<const Item> items, const Reason& reason);

  // Tells the administrator about damage that belongs to no single inode, by a log line and a quarantine entry. No
  // entry is added if the newest one already has the same path and reason.
  void report_damage(const std::string& path, const std::string& reason);

  // Starts a checkpoint, which makes the tree durable up to `position`. It finishes on a background thread, which then
  // calls `done` (if not empty), even after a failure. REQUIRES: calls follow the order of the stream, and no change is
  // in progress.
  void begin_checkpoint(Position position, const CheckpointRecord& record, std::function<void()> done);
  bool is_checkpointing() { return !checkpoints_.is_idle(); }
  void await_checkpoints() { checkpoints_.await_idle(); }

  // Returns the position of the last checkpoint that this process has completed, or zero if there is none.
  Position checkpointed() const;

 private:
  const std::unique_ptr<Tree> tree_;
  const std::unique_ptr<Journal> journal_;
  const std::unique_ptr<Quarantine> quarantine_;
  ResendBuffer buffer_;
  SweepSchedule sweeps_{tree_->folder()};
  Prefetcher prefetcher_{*tree_};

  mutable Mutex<LockLevel::kLeaf> mutex_;
  Position checkpointed_ GUARDED_BY(mutex_);

  TaskPool checkpoints_{1, "checkpoint"};
};

}  // namespace voldfs::replica
