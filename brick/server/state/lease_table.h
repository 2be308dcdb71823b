#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/id.h"
#include "brick/store/tables/pins.h"

namespace voldfs::server {

// What a grant lets a session's kernel keep, and what a change takes away; bits.
inline constexpr uint8_t kLeaseAttr = 1;     // an object's attributes, and by them the pages of a file
inline constexpr uint8_t kLeaseEntries = 2;  // a directory's names here, also that one is missing
// Of a file: that it has no security.capability, which no store changes.
inline constexpr uint8_t kLeaseNoCapability = kLeaseEntries;
inline constexpr uint8_t kLeaseOwner = kLeaseEntries;  // and its owner and permissions, also of a pinned one
// The attributes of a file that the session has just made, also if it has it pinned (wire-protocol.md, "Descriptors").
inline constexpr uint8_t kLeaseNewAttr = kLeaseAttr | 4;
// An object's owner and group, which a kernel trusts for as long as it caches a name of the object. It comes with every
// grant to a session that has wire::kFeatureNameRecall, and only a change of owner takes it.
inline constexpr uint8_t kLeaseOwnerOfNames = 8;

struct LeaseItem {
  Id object;
  uint8_t what;             // kLease*
  std::string_view name{};  // of a change with kLeaseEntries: the name that now leads to something else
};

// Sends recalls to sessions that hold grants. Called without a lock.
class LeaseTeller {
 public:
  virtual ~LeaseTeller() = default;
  // Asks the session to drop what it keeps of the object; with no object, all that it was granted before `sequence`,
  // which goes into the recall. Returns the recall's number for await(); 0: the session cannot be told.
  virtual uint64_t tell(uint64_t session, const LeaseItem& item, uint64_t sequence) = 0;
  // Until when (CLOCK_BOOTTIME, ms) the session's client may believe what it was granted, if the recalls sent by now do
  // not reach it. 0: it believes nothing, for its session has gone.
  virtual int64_t believes_until(uint64_t session) = 0;
  // Waits until the session has acknowledged the recall, has said kBye, or has connected anew with an empty cache, at
  // most until `deadline` (CLOCK_BOOTTIME, ms). False: the deadline has passed, or the brick stops.
  virtual bool await(uint64_t session, uint64_t recall, int64_t deadline) = 0;
};

// Who may cache what (C. Gray and D. Cheriton, "Leases", 1989). A grant holds until it is recalled, and ends with its
// session's lease, so that a client which does not answer holds up a change for so long and no longer: a heartbeat does
// not prolong what the client believes before it has been sent all recalls.
//
// The order of things that makes it right without a lock around reading and granting: a reader takes now() *before* it
// reads the state, and asks for the grant after it; a change is announced *after* it is made. A grant for an object
// that was changed since the reader's now() is refused; any later change finds the grant and recalls it. The client
// discards a reply whose number is below the highest recall that it has met: the two travel on different connections.
// While an object is being recalled from a session, nothing of it is granted to that session: it would have an older
// grant and a newer one at a time, and take the state that it knows by the first for that of the second.
//
// A session with wire::kFeatureNameRecall ("by name") drops only the changed name from its kernel. So each change of a
// name is recalled from it while it has a hold on the directory's names, while a recall of that hold is under way, and
// after hold_all_names().
//
// Any thread. Shard locks are leaf locks, but for all_names_mutex_, Pins' own and that of
// LeaseTeller::believes_until().
class LeaseTable {
 public:
  // `pins`: the files whose attributes no client may keep; null: none. It is asked under a shard's lock, so that no
  // grant of a file is left once a thread has pinned it and then called changed() for it.
  LeaseTable(uint32_t lease_ms, LeaseTeller& teller, const store::Pins* pins = nullptr);

  // A reader's number, to be taken before it looks at anything.
  uint64_t now() const { return sequence_.load(std::memory_order_acquire); }
  // The number for a recall that no change has caused.
  uint64_t advance() { return sequence_.fetch_add(1) + 1; }
  // Whether no other session has changed the file after `since`, or may have its attributes or pages cached.
  bool is_exclusive(uint64_t session, uint64_t since, const Id& file);
  // Lets the session keep the items, which were read after `since`. Returns for how long at least, in ms; 0: it may
  // not, for one of them has changed or is being recalled from it, or kLeasesMax are out. `by_change`: they are in the
  // answer to a change of the session's own. Otherwise attributes that the session itself has changed meanwhile are
  // refused too: its kernel may take in the older answer after the newer.
  uint32_t grant(uint64_t session, uint64_t since, std::span<const LeaseItem> items, bool by_change,
                 bool by_name = false);
  // Recalls the next change of a name in the directory from the session, although it has no grant.
  void hold_names(uint64_t session, const Id& directory);
  // Recalls every change of a name or an owner from the session for wire::kGrantsMsMax, after which its kernel has
  // dropped the names that it caches now. Call it before the session's holds are forgotten.
  void hold_all_names(uint64_t session);

  // Lives while one request of `session` moves names within the brick. Other sessions' answers wait in await_moved()
  // meanwhile, so that no client that finds the old name missing still believes the same of the new one.
  class Move;
  // Call after a request of `session` has changed the items. Recalls them from all other sessions, and waits until no
  // client can show the old state any more. False: one may, for the brick stops. `move`: the request's, if it has one.
  bool changed(uint64_t session, std::span<const LeaseItem> items, Move* move = nullptr);
  // Call before answering a reader, who may have seen the state after such a move: waits until the session has given
  // back what it knew from before the move.
  void await_moved(uint64_t session, std::span<const LeaseItem> items);
  // The file ceases to be pinned: attributes that were read before are not granted any more. No session is told, for
  // only the one that has made the file may have a grant of them, and that one stays true.
  void unpinned(const Id& file);
  // The object is deleted, and changed() has told everybody. Drops the remaining grants of it without a recall.
  void gone(const Id& object);
  // Asks the session for all that it was granted, and does not wait. For changes that no request has made.
  void recall_all(uint64_t session) { revoke_if_lapsed(session); }
  // The session has ended, or has dropped everything that it kept.
  void forget(uint64_t session);
  // Removes grants of sessions that have ended, a shard at each call; and makes room where most of kLeasesMax are out.
  // By the housekeeping thread; never waits.
  void sweep();

  struct Counters {
    uint64_t granted, refused, recalls, expiries;
  };
  Counters counters() const;
  size_t size() const { return size_.load(std::memory_order_relaxed); }

 private:
  struct Hold {
    uint64_t session;
    uint64_t sequence;  // now() when it was granted last
    uint8_t what;       // kLeaseAttr, kLeaseEntries, kLeaseOwnerOfNames
    bool by_name;
  };
  // Lives from when a hold is taken until its session has answered: so long its client may show the old state. Shared
  // by all changes that wait for that session meanwhile; the first of them sends the recall.
  struct Recall {
    Recall(uint64_t holder, bool holds_by_name, const LeaseItem& taken, uint64_t change)
        : session(holder),
          by_name(holds_by_name),
          name(holds_by_name && (taken.what & kLeaseEntries) ? taken.name : std::string_view()),
          item{taken.object, taken.what, name},
          sequence(change) {}
    const uint64_t session;
    const bool by_name;
    const std::string name;
    const LeaseItem item;
    const uint64_t sequence;
    bool is_of_hold = false;  // set before it is shared
    std::once_flag told;
    // Known when it is told:
    uint64_t number = 0;  // for await()
    int64_t end = 0;      // until when to wait; 0: not at all, the lease was over
  };
  using RecallPtr = std::shared_ptr<Recall>;
  // A Move as its readers see it.
  struct Moving {
    std::vector<Id> directories;
    std::vector<RecallPtr> recalls;  // written before is_recalling
    std::atomic<bool> is_recalling = false;
  };
  struct MoveHolder {  // a session that may know names of the directory from before the move
    uint64_t session;
    Id directory;
    std::shared_ptr<Moving> move;
  };
  static constexpr size_t kShards = 64;
  // The newest changes of the ids that share a slot. A session's own changes do not make its names old: its kernel
  // knows of them. So two numbers: the newest of all, and the newest by any other session than that one's.
  struct Change {
    uint64_t newest = 0, session = 0, newest_of_others = 0;
    int moves = 0;  // under way
  };
  static constexpr size_t kChangeSlots = 128;
  struct Shard {
    std::mutex mutex;
    std::unordered_map<Id, std::vector<Hold>> holds;  // guarded by mutex
    std::vector<RecallPtr> recalls;                   // guarded by mutex; under way, as a rule none
    std::vector<MoveHolder> move_holders;             // guarded by mutex; as a rule none
    std::array<Change, kChangeSlots> changes{};       // guarded by mutex; by a hash of the id
  };

  Shard& shard_of(const Id& object) { return shards_[IdHash{}(object) % kShards]; }
  static Change& change_of(Shard& shard, const Id& object) {
    return shard.changes[IdHash{}(object) / kShards % kChangeSlots];
  }
  void remove_if(Shard& shard, const std::function<bool(const Hold&)>& gone);  // REQUIRES: shard.mutex
  uint64_t note_change(Shard& shard, const Id& object, uint64_t session);      // its number; REQUIRES: shard.mutex
  static bool is_recalled(const Shard& shard, uint64_t session, const LeaseItem& item);  // REQUIRES: shard.mutex
  bool grant_one(uint64_t session, uint64_t since, const LeaseItem& item, bool by_change, bool by_name);
  bool add_hold(Shard& shard, uint64_t session, const LeaseItem& item, bool by_name);  // REQUIRES: shard.mutex
  std::vector<uint64_t> holders_of_all_names();
  std::vector<uint64_t> holders_of_names(const Id& directory);
  void take_from_others(uint64_t session, const LeaseItem& item, std::vector<RecallPtr>& recalls);
  void forget_before(uint64_t session, uint64_t sequence);
  void revoke_if_lapsed(uint64_t session);
  void tell(Recall& recall);
  bool wait_for(const RecallPtr& recall);  // as changed()
  void make_room();
  void take_what_was_asked_back();

  const uint32_t lease_ms_;
  LeaseTeller& teller_;
  const store::Pins* const pins_;
  std::atomic<uint64_t> sequence_{1};
  std::atomic<size_t> size_{0};  // holds in all shards
  size_t next_sweep_ = 0;        // sweep()'s
  // sweep()'s: numbers of a lease ago at least, and of lately; when they were taken, CLOCK_BOOTTIME.
  uint64_t old_ = 0, aging_ = 0;
  int64_t aged_ms_ = 0;
  // What a session has been asked for to make room: all that it was granted before `sequence`.
  struct AskedBack {
    uint64_t session = 0;  // 0: none has been asked
    uint64_t sequence = 0, recall = 0;
    bool by_name = false;
  };
  AskedBack asked_back_;  // sweep()'s
  std::atomic<uint64_t> granted_{0}, refused_{0}, recalls_{0}, expiries_{0};
  std::array<Shard, kShards> shards_;
  std::mutex all_names_mutex_;
  std::unordered_map<uint64_t, int64_t> all_names_until_;  // guarded by all_names_mutex_; by session, CLOCK_BOOTTIME
  std::atomic<bool> has_all_names_ = false;                // that is not empty
};

class [[nodiscard]] LeaseTable::Move {
 public:
  Move(LeaseTable& table, uint64_t session, std::vector<Id> directories);
  ~Move();
  Move(const Move&) = delete;
  Move& operator=(const Move&) = delete;

 private:
  friend class LeaseTable;
  void begin_recalling(std::vector<RecallPtr> recalls);

  LeaseTable& table_;
  const std::shared_ptr<Moving> moving_ = std::make_shared<Moving>();
};

}  // namespace voldfs::server
