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

// The secondary's end of the stream. It applies records once and in order, runs their syncs in the background, and
// reports how far it has come. A failure invalidates the copy, which then takes no record before it is healed.
// follow() is for one thread at a time, the rest for any.
class Follower {
 public:
  // `pacer` hears of the updates, which are the work of clients.
  Follower(LocalCopy& copy, Pacer& pacer, Dialer dial);
  ~Follower() { await_syncs(), copy_.await_checkpoints(); }
  Follower(const Follower&) = delete;
  Follower& operator=(const Follower&) = delete;

  // Serves a kStream link, and returns why it has ended. ESTALE: `is_current` says that the term is over. EUCLEAN: the
  // copy is not exact, or has refused an update.
  Error follow(Link& link, const Opening& opening, const std::function<bool()>& is_current);
  // Serves a kRelay link for as long as the present call of follow() lasts. Returns as RelaySender::serve().
  Error relay(Link& link, Position position);
  // Differs for each call of follow(). 0: none is running.
  uint64_t stream_number() const { return stream_number_.load(); }
  void await_syncs();
  // Asks the primary to remove this replica.
  void announce_stop();
  bool is_stopping() const { return is_stopping_.load(); }
  // Whether the last update has failed for lack of room. It says so once.
  bool take_is_full() { return is_full_.exchange(false); }

  // An update that has met a conflict. The copy stays exact until the primary has heard the other replicas.
  struct Refused {
    uint64_t term = 0;  // of the primary that has sent it
    Position position;  // before the update
    std::vector<Item> items;
    Conflict conflict;
    bool is_confirmed = false;  // see Greeting
    InodeKey source{};          // of a copy
  };
  // These two are for the thread that may call follow(). Null: the copy has not stopped at a refused update.
  const Refused* refused() const;
  // The primary heals this replica, so a refusal has lost.
  void accept_repair();

 private:
  Error serve(Link& link, const std::function<bool()>& is_current);
  Result<void> take_message(Link& link, UpdateApplier& applier, const Message& message);
  Result<void> take_relayed(Link& link, UpdateApplier& applier, const Result<Message>& message);
  Result<void> take_records(Link& link, UpdateApplier& applier, std::span<const std::byte> payload);
  Result<void> apply(UpdateApplier& applier, const RecordView& record);
  Result<void> apply_update(UpdateApplier& applier, const RecordView& record, std::span<const Item> items);
  bool is_withheld(const RecordView& record) const;
  bool is_confirmed(const RecordView& record) const;
  void start_cover(uint64_t index, std::vector<Item> items);
  Result<void> start_digest(uint64_t index, std::span<const std::byte> body);
  // The report shows the record as unfinished for as long as the result lives.
  std::shared_ptr<void> begin_sync(uint64_t index);
  void start_sync(uint64_t index, std::shared_ptr<void> unfinished, std::function<Result<void>()> sync);
  Result<void> report(Link& link);
  void set_link(Link* link);
  void wake();
  void wake_links() REQUIRES(mutex_);

  LocalCopy& copy_;
  Pacer& pacer_;
  const Id file_system_;
  std::atomic<bool> is_stopping_{false}, is_full_{false};
  std::atomic<uint64_t> stream_number_{0};

  // Of the thread in follow().
  Position position_;
  int64_t reported_ms_ = 0;
  Opening opening_{};
  uint64_t streams_ = 0;
  bool may_refuse_ = false;
  std::optional<Refused> refused_;

  Mutex<LockLevel::kAboveLeaf> mutex_;
  ConditionVariable synced_;
  Link* link_ GUARDED_BY(mutex_) = nullptr;
  std::multiset<uint64_t> syncing_ GUARDED_BY(mutex_);   // indexes of records
  std::vector<RangeDigest> digests_ GUARDED_BY(mutex_);  // not sent yet
  RelaySender to_tail_;
  RelayReceiver from_middle_;
  TaskPool syncs_{kSyncThreadsMax, "sync"};
};

}  // namespace voldfs::replica
