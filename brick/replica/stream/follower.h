#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "brick/base/disk/pacer.h"
#include "brick/base/mutex.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/stream/local_copy.h"
#include "brick/replica/stream/messages.h"
#include "brick/replica/stream/relay.h"
#include "brick/replica/tree/applier.h"

namespace voldfs::replica {

// The secondary's end of the replication stream, in which the primary sends the changes of its disk as numbered
// records. The Follower applies each record exactly once and in order, and reports its progress to the primary. Syncs
// and prefetching run on background threads, so that a slow fsync does not delay the records behind it.
//
// Secondary (role/secondary.h) owns one Follower, and calls follow() on the connection's thread whenever a primary
// opens a stream. Only one thread at a time may be in follow(). Any thread may call the other methods, unless their
// comments say otherwise.
//
// The local copy is called exact while it equals the primary's tree at a known position of the stream. If an update or
// a sync fails, the copy is no longer exact, and accepts no record until the primary has healed it (compared the files
// and copied the differences). An update that does not fit the copy is instead refused before it changes anything,
// because the damaged copy may be the primary's.
class Follower {
 public:
  // `copy` and `pacer` must outlive this object. Updates are reported to `pacer` as client activity, so that it can
  // throttle background jobs. `dial` connects to another secondary when the primary asks for a chain (see relay.h).
  Follower(LocalCopy& copy, Pacer& pacer, Dialer dial);
  ~Follower() { await_syncs(), copy_.await_checkpoints(); }
  Follower(const Follower&) = delete;
  Follower& operator=(const Follower&) = delete;

  // Applies the records from a kStream link until the stream ends, and returns the reason:
  //   ESTALE     `is_current` has returned false, which means that the primary has lost its role.
  //   EUCLEAN    The copy is not exact, or has refused an update (see refused()).
  //   EPROTO     A message is malformed, or a record is out of order.
  //   ETIMEDOUT  The primary has sent nothing for kStreamSilenceMs.
  // Errors of the link are returned as they are.
  Error follow(Link& link, const Opening& opening, const std::function<bool()>& is_current);

  // Forwards the records after `position` to another secondary over a kRelay link, for as long as the current call of
  // follow() lasts. Returns the same errors as RelaySender::serve().
  Error relay(Link& link, Position position);

  // Returns a number that is different for each call of follow(), or 0 if no call is running.
  uint64_t stream_number() const { return stream_number_.load(); }

  // Waits until all background syncs and reads have finished.
  void await_syncs();

  // Tells the primary that this replica is shutting down, so that the primary stops waiting for this replica without
  // waiting for a timeout.
  void announce_stop();
  bool is_stopping() const { return is_stopping_.load(); }

  // Returns true if the last update failed for lack of disk space or quota, and clears that flag.
  bool take_is_full() { return is_full_.exchange(false); }

  // An update that conflicts with this copy. The copy stays exact while the primary learns how the other replicas have
  // fared with the update, and decides which side is damaged.
  struct Refused {
    uint64_t term = 0;        // The term (election number) of the primary that sent the update.
    Position position;        // The copy's position before the update.
    std::vector<Item> items;  // What must be repaired if this copy loses.
    Conflict conflict;
    bool is_confirmed = false;  // True if a digest from an earlier comparison confirms this copy's size of the file.
    InodeKey source{};          // The source file, if the update copies data between files.
  };

  // Returns the refused update at which the copy has stopped, or null if there is none. Only the thread that is
  // entitled to call follow() may call this method.
  const Refused* refused() const;

  // Marks the items (entries, attributes and ranges) of the refused update, if there is one, as damaged. Call it when
  // the primary starts to heal this replica, which means that this copy has lost the conflict. The same thread rule
  // applies as for refused().
  void accept_repair();

 private:
  Error serve(Link& link, const std::function<bool()>& is_current);
  Result<void> take_message(Link& link, UpdateApplier& applier, const Message& message);
  Result<void> take_relayed(Link& link, UpdateApplier& applier, const Result<Message>& message);
  Result<void> take_records(Link& link, UpdateApplier& applier, std::span<const std::byte> payload);
  Result<void> apply(UpdateApplier& applier, const RecordView& record);
  Result<void> apply_update(UpdateApplier& applier, const RecordView& record, std::span<const Item> items);

  // Returns true if the record changes a file whose copy is blocked as damaged until it is repaired.
  bool is_withheld(const RecordView& record) const;

  // Returns true if the digests from an earlier comparison match this copy of the file that the record changes.
  bool is_confirmed(const RecordView& record) const;

  // These methods start the background work of a kCover record. The first logs and prefetches the items that are about
  // to change, and the second computes the digest of a range that is about to be copied.
  void start_cover(uint64_t index, std::vector<Item> items);
  Result<void> start_digest(uint64_t index, std::span<const std::byte> body);

  // Reports list the record at `index` as unfinished until the last copy of the returned pointer is destroyed.
  std::shared_ptr<void> begin_sync(uint64_t index);
  void start_sync(uint64_t index, std::shared_ptr<void> unfinished, std::function<Result<void>()> sync);
  Result<void> report(Link& link);
  void set_link(Link* link);

  // Interrupts the wait in follow(), so that it sends a report at once.
  void wake();
  void wake_links() REQUIRES(mutex_);

  LocalCopy& copy_;
  Pacer& pacer_;
  const Id file_system_;
  std::atomic<bool> is_stopping_{false}, is_full_{false};
  std::atomic<uint64_t> stream_number_{0};

  // Only the thread that runs follow() uses the next six members.
  Position position_;
  int64_t reported_ms_ = 0;
  Opening opening_{};
  uint64_t streams_ = 0;     // The number of calls of follow() so far.
  bool may_refuse_ = false;  // True if the primary can resolve a conflict (kLinkRepair).
  std::optional<Refused> refused_;

  Mutex<LockLevel::kAboveLeaf> mutex_;
  ConditionVariable synced_;
  Link* link_ GUARDED_BY(mutex_) = nullptr;
  std::multiset<uint64_t> syncing_ GUARDED_BY(mutex_);   // The indexes of the records with unfinished background work.
  std::vector<RangeDigest> digests_ GUARDED_BY(mutex_);  // The digests that have not been sent yet.
  RelaySender to_tail_;
  RelayReceiver from_middle_;
  TaskPool syncs_{kSyncThreadsMax, "sync"};
};

}  // namespace voldfs::replica
