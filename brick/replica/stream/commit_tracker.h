#pragma once

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <utility>

#include "brick/base/mutex.h"
#include "brick/replica/stream/messages.h"
#include "brick/replica/stream/resend_buffer.h"
#include "brick/replica/stream/stream_gate.h"
#include "brick/replica/view/view.h"

namespace voldfs::replica {

// What the primary knows about the progress of one secondary. Times are values of boottime_ms().
struct FollowerState {
  Report report;  // The last report that the secondary has sent in this term.
  // The ResendBuffer (the newest records in memory) keeps the records after this index for the secondary, as long as
  // they fit.
  uint64_t kept_after = 0;
  uint64_t features = 0;  // The kLink... feature bits of its link.
  // The other secondary that relays the records to this one (see relay.h), or the null id if the primary sends them
  // itself.
  Id middle{};
  bool is_streaming = false;   // True between CommitTracker::attach() and detach().
  bool is_awaited = false;     // True if replies wait for this secondary.
  bool is_slow = false;        // If true, writers are not throttled for this secondary unless it is awaited.
  uint64_t awaited_after = 0;  // Replies for records up to this index may not have waited for it.
  int64_t reported_ms = 0;     // When its last report arrived, or 0 if none has.
  int64_t progressed_ms = 0;   // When it last applied a record or was up to date.
  // When its disk last made progress with a sync or with writeback that others wait for, or had no such work.
  int64_t disk_moved_ms = 0;
};

// Decides when the primary of a replica set may send a reply to a client. The primary streams its changes to the other
// replicas, the secondaries, as records with consecutive indexes. A reply is released when three conditions hold:
//
//   - Every awaited secondary has applied the records that precede the reply.
//   - At least min-in-sync replicas, including the primary, are on the in-sync list.
//   - The primary holds its lease, so no other primary can have been elected.
//
// A view (view/view.h) is the set's agreed configuration. It contains the in-sync list, which names the replicas that
// may be elected. A secondary is awaited if a stored or proposed view has it on that list, or if such a view is about
// to be proposed. The tracker waits for all of these and not just for a majority, so that any in-sync replica can take
// over without losing an acknowledged change.
//
// One tracker exists for each term (the period from a primary's election until it loses the role). The threads that
// serve requests call the methods that wait. The thread that streams to a secondary calls attach(), take_report() and
// detach(). The membership thread decides who is awaited, and calls close() when the term is over. Any thread may call
// any method. Secondaries are identified by their voter ids (their ids in elections).
class CommitTracker {
 public:
  // `buffer` must outlive this object. `has_lease` is called with the tracker's lock held, and must not block.
  CommitTracker(ResendBuffer& buffer, std::function<bool()> has_lease)
      : buffer_(buffer), has_lease_(std::move(has_lease)) {}

  // Wakes the sending threads, so that they send all records that are in the buffer.
  void flush();

  // Returns the index of the newest record at the time of the last flush.
  uint64_t flushed() const;

  // Flushes, and waits until the three conditions above hold for the records up to `index`. Returns false if the
  // tracker is closed, in which case the reply must not be sent.
  bool await_commit(uint64_t index);

  // Flushes, and waits until all awaited secondaries have finished the background work of the kSync or kCover record at
  // `index`. Returns false if the tracker is closed.
  bool await_synced(uint64_t index);

  // Waits until no secondary is too far behind (see kBacklogMax and kUnwrittenBytesMax), or the tracker is closed. Then
  // counts `bytes` as part of the backlog until release_backlog(). The call also waits for a secondary that is still
  // catching up, because a fast writer would otherwise keep it from ever reaching the in-sync list.
  void reserve_backlog(size_t bytes);
  void release_backlog(size_t bytes);

  // Flushes, and waits until the awaited secondaries that are streaming have applied all records. It also works after
  // close(). Returns false if an awaited secondary still lacks records, because the time is up or it is not streaming.
  bool drain(int64_t timeout_ms);

  // Before a range is copied between files, every replica reads the source and computes a digest. A Tally counts the
  // awaited secondaries with kLinkCopies whose digest equals the primary's, differs from it, or has not arrived.
  struct Tally {
    size_t same = 0, different = 0, missing = 0;
  };

  // Compares the secondaries' digests with `own`. Call it after await_synced(own.index).
  Tally tally(const RangeDigest& own) const;

  // Returns true if an update may name a source range instead of carrying the data. This requires that every secondary
  // that could receive the update is streaming, is awaited and supports kLinkCopies. For a clone, each of them
  // must also have reported that it has the `reflinks`.
  bool do_all_take_copies(Reflinks reflinks = Reflinks::kNone) const;

  // Returns the gate that throttles large writes. The tracker tells it which records have been applied.
  StreamGate& gate() { return gate_; }

  // Returns true if the tracker is open, the primary holds its lease, and at least min-in-sync replicas are both on the
  // in-sync list and connected.
  bool is_serving() const;

  // Returns true if requests may have run in this term, because a secondary has attached or a view has had a
  // min-in-sync below 2.
  bool may_have_served() const;

  // Returns the disk space of the awaited secondary with the fewest free bytes, and the inode counts of the one with
  // the fewest free inodes. Returns nullopt if no awaited secondary has reported.
  std::optional<server::ReplicaSet::Room> least_room() const;

  // Releases all threads that wait, except in drain(). No reply is allowed afterward.
  void close();
  bool is_closed() const;

  // Awaits the secondaries that the view `stored` lists as in sync, and continues to await those in `joining`. All
  // others are no longer awaited, and an offline secondary that has lost its vote is forgotten. REQUIRES: no view is
  // being proposed.
  void set_awaited(const View& stored, std::span<const Id> joining);

  // Starts to await a secondary, before a view that includes it is proposed. Returns false and does nothing if the
  // secondary is not streaming, because a heal (a repair from the primary's files) may be about to modify its copy.
  bool begin_awaiting(const Id& voter);

  // Marks the peer of `link` as streaming until detach(), and returns where to continue sending. `link` must stay valid
  // until then. Returns nullopt if the secondary cannot continue from `position` and therefore needs a heal.
  std::optional<ResendBuffer::Cursor> attach(Link& link, Position position);
  void detach(const Id& voter);

  // These methods store what a secondary has sent. A report releases the replies that were waiting for it.
  void take_report(const Id& voter, Report report);
  void take_digest(const Id& voter, const RangeDigest& read);

  // Marks a secondary as slow or not. Unless it is awaited, reserve_backlog() does not wait for a slow secondary.
  void set_slow(const Id& voter, bool is_slow);

  // Makes the secondary `voter` fetch its records from the secondary `middle`, or from the primary if `middle` is the
  // null id. The setting lasts until the stream ends or the tracker is closed. Does nothing if the secondary's link
  // lacks kLinkChain.
  void set_middle(const Id& voter, const Id& middle);
  Id middle_of(const Id& voter) const;

  // Keeps the records after `index` in the buffer for a secondary that a heal has brought to that index.
  void keep_after(const Id& voter, uint64_t index);

  // Frees the records that no secondary will need again, and returns the index of the last such record.
  uint64_t trim();

  // Returns a copy of the secondary's state, or the default state if the secondary is unknown.
  FollowerState follower(const Id& voter) const;

 private:
  struct Entry : FollowerState {
    Link* link = nullptr;                  // Null unless the secondary is streaming.
    std::map<uint64_t, uint64_t> digests;  // The digests that it has sent, by record index.

    void set_middle(const Id& voter) {
      if (link != nullptr && std::exchange(middle, voter) != voter) link->wake();
    }
  };

  Entry& entry(const Id& voter) REQUIRES(mutex_);
  void wake_senders() REQUIRES(mutex_);
  void update_gate() REQUIRES(mutex_);
  template <class Predicate>
  bool all_awaited(Predicate holds) const REQUIRES(mutex_);

  ResendBuffer& buffer_;
  const std::function<bool()> has_lease_;
  StreamGate gate_;

  mutable Mutex<LockLevel::kAboveLeaf> mutex_;
  ConditionVariable changed_;
  std::map<Id, Entry> followers_ GUARDED_BY(mutex_);
  std::vector<Id> voters_ GUARDED_BY(mutex_);  // The voters of the last stored view.
  uint64_t flushed_ GUARDED_BY(mutex_) = 0;
  size_t reserved_bytes_ GUARDED_BY(mutex_) = 0;  // The sum of the reservations of reserve_backlog().
  size_t minimum_ GUARDED_BY(mutex_) = 1;         // The stored view's min-in-sync.
  size_t in_sync_ GUARDED_BY(mutex_) = 0;         // The length of the stored view's in-sync list.
  bool is_closed_ GUARDED_BY(mutex_) = false, may_have_served_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
