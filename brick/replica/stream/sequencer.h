#pragma once

#include <atomic>
#include <functional>
#include <map>

#include "brick/base/mutex.h"
#include "brick/replica/stream/barrier.h"
#include "brick/replica/stream/changed_inodes.h"
#include "brick/replica/stream/commit_tracker.h"
#include "brick/replica/stream/local_copy.h"
#include "brick/replica/stream/recent_items.h"
#include "brick/replica/tree/update_sink.h"

namespace voldfs::replica {

// Puts the changes of a primary into one order: it gives each a position, logs it, and appends it to the resend buffer.
// Lives for a term. Any thread.
class Sequencer final : public UpdateSink {
 public:
  // `failed` is called by the thread that has met an error of the disk, before its request goes on.
  Sequencer(LocalCopy& copy, CommitTracker& commits, std::function<void()> failed)
      : copy_(copy), commits_(commits), failed_(std::move(failed)) {}

  // Opens the term; call it first. Unless the copy was exact, no other replica can continue without a heal.
  Result<void> begin_term(uint64_t term);

  Result<Ticket> begin(std::span<const Item> items, size_t data_bytes) override;
  void append(std::span<const Item> items, std::span<const std::byte> head, std::span<const std::byte> data,
              std::span<const InodeCtime> ctimes) override;
  void end(Ticket ticket) override;
  size_t await_turn_to_copy(size_t bytes) override;
  bool takes_copies() const override { return commits_.do_all_take_copies(); }
  Result<SourceState> read_everywhere(const FileRange& range, const RangeReader& read) override;
  Result<void> sync(const InodeKey& inode, SyncScope scope, const std::function<Result<void>()>& local) override;
  void disk_failed(Error error, std::span<const Item> items) override;

  // Waits for the changes under way, and returns a position that includes them.
  Position settled_position();
  // No record is added until thaw().
  Position freeze();
  void thaw() { changes_.thaw(); }
  // `released`: every replica has completed a checkpoint there or later.
  Position checkpoint(Position released);
  // Whether the dirty-region logs hold records that a checkpoint would discard, and it is time for that.
  bool is_checkpoint_due() const;
  // Each change waits for the sum of all that was added.
  void add_slowdown(int64_t microseconds) { slowdown_us_ += microseconds; }

  // Whether all replicas read what a change needs before it begins, which may cost it a round trip.
  void set_prefetching(bool is_on) { is_prefetching_ = is_on; }
  // Ends the stream here, as a kill would. Later changes are only logged, and the copy needs a heal if there are any.
  void cut();
  bool has_failed() const { return has_failed_.load(); }
  // For how long the oldest change or sync has waited for the disk.
  int64_t change_wait_ms() const { return changes_.oldest_age_ms(); }
  int64_t sync_wait_ms() const { return syncs_.oldest_age_ms(); }
  int64_t disk_wait_ms() const { return std::max(change_wait_ms(), sync_wait_ms()); }
  // Of this term, as ChangedInodes::count_after().
  uint64_t inodes_changed_after(uint64_t index) const;

 private:
  Position add(RecordKind kind, std::span<const Item> items, std::span<const std::byte> head,
               std::span<const std::byte> data = {}, std::span<const InodeCtime> ctimes = {}, size_t copied_bytes = 0);
  Result<void> sync_everywhere(RecordKind kind, std::span<const Item> items, std::span<const std::byte> body,
                               const std::function<Result<void>()>& local);
  bool is_cold(std::span<const Item> items) const;
  void await_backlog_space(size_t data_bytes);
  void note_failure(Error error, Condition at_best, std::span<const Item> items);

  LocalCopy& copy_;
  CommitTracker& commits_;
  const std::function<void()> failed_;
  Barrier changes_, syncs_;
  std::atomic<int64_t> slowdown_us_{0};
  std::atomic<bool> is_cut_{false}, has_failed_{false}, is_prefetching_{false};
  RecentItems recent_;

  mutable Mutex<LockLevel::kLog> mutex_;
  Position last_ GUARDED_BY(mutex_);
  std::vector<std::byte> encoded_items_ GUARDED_BY(mutex_);
  std::map<Ticket, size_t> reserved_bytes_ GUARDED_BY(mutex_);
  ChangedInodes changed_inodes_ GUARDED_BY(mutex_);
  unsigned checkpoints_due_ GUARDED_BY(mutex_) = 0;
  int64_t changed_ms_ GUARDED_BY(mutex_) = 0, checkpointed_ms_ GUARDED_BY(mutex_) = 0;
  uint64_t dirty_bytes_ GUARDED_BY(mutex_) = 0;  // written since no checkpoint was due
};

}  // namespace voldfs::replica
