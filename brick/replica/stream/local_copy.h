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
#include "brick/replica/tree/tree.h"
#include "brick/replica/verify/comparison_responder.h"

namespace voldfs::replica {

// A data replica's tree and what records its history. It outlasts the replica's roles. Any thread.
class LocalCopy {
 public:
  // `root` and `dot` are borrowed. `host_boot` tells whether the page cache has lived on since the last run.
  static Explained<std::unique_ptr<LocalCopy>> open(int root, int dot, const Id& host_boot);
  LocalCopy(std::unique_ptr<Tree> tree, std::unique_ptr<Journal> journal, std::unique_ptr<Quarantine> quarantine);
  ~LocalCopy() { await_checkpoints(); }

  Tree& tree() { return *tree_; }
  Journal& journal() { return *journal_; }
  Quarantine& quarantine() { return *quarantine_; }
  ComparedCopy as_compared_copy() { return {*tree_, *quarantine_, sweeps_, journal_->changes()}; }
  Prefetcher& prefetcher() { return prefetcher_; }
  ResendBuffer& buffer() { return buffer_; }
  bool is_exact() const { return journal_->state().condition == Condition::kExact; }

  // Takes this copy of the items for damaged. A heal then compares their whole inodes, and keeps what it replaces.
  // A sweep looks for more. Syncs.
  void accept_repair(std::span<const Item> items, const Reason& reason);

  // Tells the administrator of damage that is of no single inode, unless that was the last thing told.
  void report_damage(const std::string& path, const std::string& reason);

  // Call in the stream's order, with no change under way. It completes in the background, and then calls `done`.
  void begin_checkpoint(Position position, const CheckpointRecord& record, std::function<void()> done);
  bool is_checkpointing() { return !checkpoints_.is_idle(); }
  void await_checkpoints() { checkpoints_.await_idle(); }
  // The last one that this process has completed.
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
