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

// What a primary knows of one secondary's progress.
struct FollowerState {
  Report report;            // its last in this term
  uint64_t kept_after = 0;  // the resend buffer keeps the records after this index for it, as long as they fit
  uint64_t features = 0;    // of its link
  Id middle{};              // the secondary that passes the records on to it; none: the primary sends them
  bool is_streaming = false;
  bool is_awaited = false;
  bool is_slow = false;        // no writer waits for it to catch up
  uint64_t awaited_after = 0;  // replies for the records up to this index may have left without it
  int64_t reported_ms = 0;     // 0: never
  int64_t progressed_ms = 0;   // when it last applied a record, or had all
  int64_t disk_moved_ms = 0;   // when its disk last finished what others wait for, or had nothing of that
};

// Decides when a reply may leave a primary. It waits for the *awaited* secondaries: all that a stored or proposed view
// has in sync, and those that are about to be proposed. Secondaries are named by voter id. Lives for a term. Any
// thread.
class CommitTracker {
 public:
  // `has_lease` must not block.
  CommitTracker(ResendBuffer& buffer, std::function<bool()> has_lease)
      : buffer_(buffer), has_lease_(std::move(has_lease)) {}

  // Has the senders send what the buffer holds.
  void flush();
  uint64_t flushed() const;  // the index up to which they were told to
  // Each of these flushes and waits for the awaited secondaries. False: the tracker is closed.
  bool await_commit(uint64_t index);  // applied, with the minimum in sync and under the lease
  bool await_synced(uint64_t index);  // of a kSync or kCover record
  // Waits until they can take `bytes` more, which count against the bound until release_backlog(). One that is catching
  // up counts too, or a fast writer would keep it from ever joining.
  void reserve_backlog(size_t bytes);
  void release_backlog(size_t bytes);
  // Waits until those that stream have applied all, also after close(). False: the time is over, or one does not
  // stream.
  bool drain(int64_t timeout_ms);

  // After await_synced(): how many awaited secondaries with kLinkCopies have sent this digest, another one, and none.
  struct Tally {
    size_t same = 0, different = 0, missing = 0;
  };
  Tally tally(const RangeDigest& own) const;
  // As UpdateSink::takes_copies().
  bool do_all_take_copies() const;

  StreamGate& gate() { return gate_; }
  bool is_serving() const;
  // False: no request has run in this term, and none will before a secondary has attached.
  bool may_have_served() const;
  std::optional<server::ReplicaSet::Room> least_room() const;
  // Ends all waits. No reply leaves any more.
  void close();
  bool is_closed() const;

  // Awaits those that `stored` has in sync, and goes on awaiting `joining`. REQUIRES: no view is being proposed
  void set_awaited(const View& stored, std::span<const Id> joining);
  // Awaits one more. False: it does not stream, and may be about to be healed.
  bool begin_awaiting(const Id& voter);

  // A secondary streams from attach() to detach(). Nothing: it cannot continue from `position`.
  std::optional<ResendBuffer::Cursor> attach(Link& link, Position position);
  void detach(const Id& voter);
  void take_report(const Id& voter, Report report);
  void take_digest(const Id& voter, const RangeDigest& read);
  void set_slow(const Id& voter, bool is_slow);
  // See FollowerState::middle. It holds until the stream ends or the tracker is closed.
  void set_middle(const Id& voter, const Id& middle);
  Id middle_of(const Id& voter) const;
  // A heal has brought it to `index`.
  void keep_after(const Id& voter, uint64_t index);
  // Frees the records that nobody needs again. Returns the last index of those.
  uint64_t trim();

  FollowerState follower(const Id& voter) const;

 private:
  struct Entry : FollowerState {
    Link* link = nullptr;                  // while it streams
    std::map<uint64_t, uint64_t> digests;  // by index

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
  uint64_t flushed_ GUARDED_BY(mutex_) = 0;  // index
  size_t reserved_bytes_ GUARDED_BY(mutex_) = 0;
  size_t minimum_ GUARDED_BY(mutex_) = 1;  // min-in-sync
  size_t in_sync_ GUARDED_BY(mutex_) = 0;  // in the stored view
  bool is_closed_ GUARDED_BY(mutex_) = false, may_have_served_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
