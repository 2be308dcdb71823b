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

// This folder implements the replication stream. This header is its entry point. docs/design/replication.md has the
// design, and docs/reference/replica-stream.md has the byte formats.
//
// A replica set stores the same tree of files on several servers. One replica, the primary, executes the clients'
// requests. It describes each change of its disk in a record, and sends the records in one order to the other replicas,
// the secondaries. This sequence of records is the stream. A record's position consists of a term (the number of the
// election that chose the primary) and a consecutive index. A secondary that can no longer continue from its position
// needs a heal, which copies the differences from the primary (see ../heal). A replica is "in sync" if it is on the
// set's agreed list of the replicas that replies wait for and that may be elected.
//
// A write takes this path:
//
//   1. Sequencer::begin() waits until every replica has durably logged that this region of the file may change.
//   2. The primary makes the system call, and Sequencer::append() adds a record to the ResendBuffer.
//   3. One thread for each secondary sends the record from that buffer (send_stream()).
//   4. The secondary's Follower applies the record and reports its index.
//   5. The CommitTracker releases the reply to the client once all in-sync secondaries have reported that index.
//
// The other headers divide the work as follows:
//
//   formats and limits   record.h, messages.h, limits.h
//   both roles           local_copy.h, resend_buffer.h, conflicting_items.h
//   primary              commit_tracker.h, stream_sender.h, stream_gate.h, barrier.h, recent_items.h, changed_inodes.h
//   secondary            follower.h, relay.h, copy_read.h
namespace voldfs::replica {

// Puts the concurrent changes of a primary into a single order. It assigns each change a position, notes the change in
// the journal (the replica's record of its position and its changes), and appends its record to the resend buffer. The
// stream carries the outcomes of requests and not the requests themselves, because an outcome depends on free space and
// on the order of threads.
//
// Each Term (role/term.h) owns one Sequencer, and begin_term() must be called first. The threads that serve requests
// then report their changes through the UpdateSink interface. The threads that heal replicas and take checkpoints use
// the remaining methods. Any thread may call any method.
//
// An item (tree/item.h) is a part of the tree that a change affects: a directory entry, an inode's attributes, or a
// range of data. Before an item changes, it must be covered, which means that the dirty-region log of every replica
// lists it. After a crash, a heal therefore has to compare only the listed regions. A checkpoint syncs the tree, so
// that old entries of that log can be discarded.
class Sequencer final : public UpdateSink {
 public:
  // `copy` and `commits` must outlive this object. When the local disk fails, the thread that got the error calls
  // `failed` before its request continues.
  Sequencer(LocalCopy& copy, CommitTracker& commits, std::function<void()> failed)
      : copy_(copy), commits_(commits), failed_(std::move(failed)) {}

  // Assigns the first position of `term`. If the local copy was not exactly at its last position (for example after a
  // kill), the old records are dropped, and every other replica needs a heal.
  Result<void> begin_term(uint64_t term);

  // These methods implement UpdateSink (tree/update_sink.h). A change calls begin(), which waits until its items are
  // covered and the backlog has space, then append() for each update, and finally end(). sync() and read_everywhere()
  // make all replicas sync an inode or read a range, and wait for them. disk_failed() calls `failed`, and marks this
  // copy as inexact.
  Result<Ticket> begin(std::span<const Item> items, size_t data_bytes) override;
  void append(std::span<const Item> items, std::span<const std::byte> head, std::span<const std::byte> data,
              std::span<const InodeCtime> ctimes) override;
  void end(Ticket ticket) override;
  size_t await_turn_to_copy(size_t bytes) override;
  bool takes_copies() const override { return commits_.do_all_take_copies(); }
  bool takes_clones() const override;
  Result<SourceState> read_everywhere(const FileRange& range, const RangeReader& read) override;
  Result<void> sync(const InodeKey& inode, SyncScope scope, const std::function<Result<void>()>& local) override;
  void disk_failed(Error error, std::span<const Item> items) override;

  // Waits for the changes that are in progress, and returns a position that includes them. A reply waits until the
  // secondaries have applied this position, because its request may have seen a change that had no position yet.
  Position settled_position();

  // Waits for the changes that are in progress, blocks new records until thaw(), and returns the last position.
  Position freeze();
  void thaw() { changes_.thaw(); }

  // Adds a checkpoint record, starts the local checkpoint in the background, and returns the record's position. Every
  // replica must have completed a checkpoint at `released` or later, so that older change logs can be deleted. A zero
  // position releases nothing.
  Position checkpoint(Position released);

  // Returns true if the dirty-region logs contain entries that a checkpoint would discard, and it is time to take one
  // (see kCheckpointEveryMs).
  bool is_checkpoint_due() const;

  // Adds to the delay that is imposed on each change, so that a heal can catch up with the writers. The caller removes
  // its share again by passing a negative value.
  void add_slowdown(int64_t microseconds) { slowdown_us_ += microseconds; }

  // Enables or disables prefetching. With prefetching, all replicas read what a change needs from their disks before
  // the change starts. This may cost that change a round trip, but its reads do not stall the stream for everyone else.
  void set_prefetching(bool is_on) { is_prefetching_ = is_on; }

  // Ends the stream at this point, as if the process had been killed, and closes the CommitTracker. Later changes are
  // only noted in the journal. If there are any, this copy needs a heal.
  void cut();

  // Returns true if the local disk has failed during this term.
  bool has_failed() const { return has_failed_.load(); }

  // These methods return how long the oldest unfinished change, sync, or either of them has been waiting for the local
  // disk. They return 0 if there is none.
  int64_t change_wait_ms() const { return changes_.oldest_age_ms(); }
  int64_t sync_wait_ms() const { return syncs_.oldest_age_ms(); }
  int64_t disk_wait_ms() const { return std::max(change_wait_ms(), sync_wait_ms()); }

  // Estimates how many different inodes have changed in this term after `index`. Returns UINT64_MAX if there are too
  // many to estimate.
  uint64_t inodes_changed_after(uint64_t index) const;

 private:
  // Assigns the next position and appends a record whose body is `head` followed by `data`. REQUIRES: the caller has
  // entered or frozen changes_.
  Position add(RecordKind kind, std::span<const Item> items, std::span<const std::byte> head,
               std::span<const std::byte> data = {}, std::span<const InodeCtime> ctimes = {},
               const CopyWork& copied = {});

  // Adds a kSync or kCover record, runs `local` while the secondaries process the record, and then waits for them.
  Result<void> sync_everywhere(RecordKind kind, std::span<const Item> items, std::span<const std::byte> body,
                               const std::function<Result<void>()>& local);

  // Returns true if prefetching is enabled and some replica may have to read one of the items from its disk.
  bool is_cold(std::span<const Item> items) const;

  // Throttles a change until the local disk and the secondaries can take `data_bytes` more, and reserves these bytes.
  void await_backlog_space(size_t data_bytes);

  // Handles an error of the local disk. The copy's condition (how reliably it matches its position) is lowered to
  // `at_best`, unless the condition is already worse.
  void note_failure(Error error, Condition at_best, std::span<const Item> items);

  LocalCopy& copy_;
  CommitTracker& commits_;
  const std::function<void()> failed_;
  Barrier changes_, syncs_;  // These track the changes and the local syncs that are in progress.
  std::atomic<int64_t> slowdown_us_{0};
  std::atomic<bool> is_cut_{false}, has_failed_{false}, is_prefetching_{false};
  RecentItems recent_;

  mutable Mutex<LockLevel::kLog> mutex_;
  Position last_ GUARDED_BY(mutex_);                            // The position of the newest record.
  std::vector<std::byte> encoded_items_ GUARDED_BY(mutex_);     // A scratch buffer for add().
  std::map<Ticket, size_t> reserved_bytes_ GUARDED_BY(mutex_);  // The backlog space that each change has reserved.
  ChangedInodes changed_inodes_ GUARDED_BY(mutex_);
  // The number of checkpoints that are still needed to empty the dirty-region logs.
  unsigned checkpoints_due_ GUARDED_BY(mutex_) = 0;
  // The times of the last change and of the last checkpoint, as values of boottime_ms().
  int64_t changed_ms_ GUARDED_BY(mutex_) = 0, checkpointed_ms_ GUARDED_BY(mutex_) = 0;
  uint64_t dirty_bytes_ GUARDED_BY(mutex_) = 0;  // The bytes written since checkpoints_due_ was last 0.
};

}  // namespace voldfs::replica
