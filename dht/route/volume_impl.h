#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/clock.h"
#include "dht/node/directory_ids.h"
#include "dht/util/later.h"
#include "dht/subvolume/map_watch.h"
#include "dht/util/told_later.h"
#include "dht/volume.h"

// What the files that implement Volume share: the map, the bricks, the nodes, and the ways to ask a brick that mend
// what can be mended on the way. Not for anybody outside dht/.
namespace voldfs::dht {

class BackupCopies;
class KnownEntries;
class KnownListings;
class LockWaits;
class LookAhead;
class RecentNames;

// Round trips that this thread has waited for. Requests that are sent to several bricks at once count as one. For
// tests.
inline thread_local uint64_t rounds_waited = 0;

// Bounds of retries that several files share.
inline constexpr int kRetriesMax = 16;           // answers that tell the client to learn something and ask again
inline constexpr int64_t kBusyMaxMs = 15'000;    // others are in the way: then EBUSY. Longer than settle_after_ms
inline constexpr uint32_t kBusyDelayMs = 1;      // before the second try; doubled for each further one
inline constexpr uint32_t kBusyDelayMaxMs = 64;  // where the doubling ends
// A brick that is down for less than this is being restarted: no other brick stands in for it.
inline constexpr uint32_t kRestartMs = 3'000;
inline constexpr size_t kAncestorsMax = 4096;  // PATH_MAX; a longer chain of parents is a loop

// State that a brick holds for this mount and loses when it restarts: an open file, a lock.
class Reclaimable {
 public:
  virtual ~Reclaimable() = default;
  // Establishes the state again after the brick has restarted (`lost`: it has also lost the session). Called on the
  // thread that has reconnected, before other requests go on; must not wait for anything but requests to this brick.
  // False: the connection was lost again.
  virtual bool reclaim(uint16_t ordinal, bool lost) = 0;
};

// For how long an operation has been retried because other clients were in its way. Time spent waiting for a brick that
// is down does not count, so each round adds kRoundMaxMs at most. One thread.
class Patience {
 public:
  // Other clients have been in the way for too long: give up with EBUSY.
  bool is_over() { return waited_ms() >= kBusyMaxMs; }
  int64_t waited_ms() {  // since the first call
    const int64_t now = boottime_ms();
    if (asked_ms_ != 0) waited_ms_ += std::min(now - asked_ms_, kRoundMaxMs);
    asked_ms_ = now;
    return waited_ms_;
  }
  // How long to sleep before the next try; grows with each call.
  uint32_t next_delay_ms() { return std::min(kBusyDelayMs << std::min(waits_++, 16), kBusyDelayMaxMs); }

 private:
  static constexpr int64_t kRoundMaxMs = 250;
  int64_t asked_ms_ = 0, waited_ms_ = 0;
  int waits_ = 0;
};

// For requests that another brick can answer, or that can be repeated later: they fail with EHOSTDOWN once the brick
// has been down for kRestartMs. A shorter outage is waited out, because a stand-in may know less than the brick had
// told us.
inline Caller unless_down(Caller caller) {
  caller.only_if_up = true;
  caller.patience_ms = kRestartMs;
  return caller;
}

// Nobody knows whether the request was carried out: its answer is lost (the session has ended, the brick is down), or
// the brick's disk failed on the way. The operation must end with this error, because looking at the result cannot tell
// its own work from another client's.
inline bool is_unknown(const Error& error) {
  switch (error.code) {
    case wire::kUnsettled:
    case EIO:
    case EINTR:
    case EHOSTDOWN:
    case ENOTCONN: return true;
    default: return false;
  }
}

// The brick does not have what the request names.
inline bool is_gone(const Error& error) {
  return error.code == wire::kDirAbsent || error.code == wire::kDirRemoved || error.code == ENOENT;
}

// The brick cannot read it from its disk, and trying again will not help: a damaged inode, for example.
inline bool is_unreadable(const Error& error) {
  return error.code == EIO || error.code == EUCLEAN || error.code == EBADMSG;
}

// A brick's answer among several.
struct Answer {
  uint16_t ordinal = 0;
  Result<void> status;
  wire::Reply reply;  // also of a refusal
};

using MakeDirRequest = std::function<wire::Request(const wire::DirRef& dir)>;
using MakeObjectRequest = std::function<wire::Request(const wire::ObjectRef& object)>;
using MakeBrickRequest = std::function<wire::Request(uint16_t ordinal)>;

// How call_dir() treats kDirAbsent: the brick does not have the directory.
enum class IfAbsent {
  kNoEntry,      // then it has none of its names either: ENOENT
  kMaterialize,  // the operation makes a name there: make the directory first
};

// For tests: a hook that sees each request before it is sent, and may refuse it. Any thread.
class BeforeRequest {
 public:
  using Hook = std::function<Result<void>(uint16_t ordinal, const wire::Request&)>;

  void operator=(Hook hook) {
    std::lock_guard lock(mutex_);
    is_set_ = hook != nullptr;
    hook_ = std::make_shared<const Hook>(std::move(hook));
  }
  Result<void> operator()(uint16_t ordinal, const wire::Request& request) const {
    if (!is_set_.load(std::memory_order_relaxed)) return {};
    std::shared_ptr<const Hook> hook;
    {
      std::lock_guard lock(mutex_);
      hook = hook_;
    }
    return *hook ? (*hook)(ordinal, request) : Result<void>{};
  }

 private:
  std::atomic<bool> is_set_ = false;
  mutable std::mutex mutex_;
  std::shared_ptr<const Hook> hook_;  // guarded by mutex_
};

// Any thread.
struct Volume::Impl {
  explicit Impl(VolumeOptions options_in);
  ~Impl();
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  // --- Map and bricks (volume.cc) ---
  std::shared_ptr<const VolumeMap> map() const;
  // Null: the map knows no such brick. Valid until the volume is closed.
  client::BrickClient* brick(uint16_t ordinal) const;
  // As brick(), for an ordinal that another brick has named. If our map does not have it, newer maps are fetched first.
  client::BrickClient* meet_brick(uint16_t ordinal);
  uint16_t ordinal_of(const Id& brick) const;  // 0: the map knows no such brick
  Id brick_id(uint16_t ordinal) const;         // none: the same
  bool is_up(uint16_t ordinal) const;
  // Whether the brick said so in its last answer: its host went down while it served, and no scrub has mended it since.
  bool is_unclean(uint16_t ordinal) const {
    return ordinal < unclean_.size() && unclean_[ordinal].load(std::memory_order_relaxed);
  }
  std::vector<uint16_t> all_ordinals() const;  // of bricks that are not gone, ascending
  // The brick has been down for away_after_ms, and searches no longer wait for it.
  bool is_away(uint16_t ordinal) const;
  // All bricks except those that is_away(). For searches that must ask every brick. Blocks until each of the others
  // answers or counts as away.
  std::vector<uint16_t> present_ordinals(const Caller& caller);
  // Takes a newer map, which came with a notification or a refusal: connects to new bricks and calls save_map.
  Result<void> adopt_map(std::string_view json);
  Result<void> fetch_map(uint16_t ordinal);
  // Sends our map to a brick whose answer shows that it has an older one: it was down when the map changed.
  void pass_on_map(uint16_t ordinal, const wire::Reply& answer);
  Explained<void> reach_root(uint32_t wait_ms);

  // --- Asking bricks (volume_call.cc) ---
  // Sends one request and waits for its answer. Handles kMapOld. The other calls below end in this one or in ask().
  Result<wire::Reply> call(uint16_t ordinal, wire::Request request, const Caller& caller,
                           wire::Reply* refusal = nullptr, std::span<std::byte> data_into = {});
  // Sends one request to each brick before it waits for the first answer. In ascending order, so that threads which
  // hold connections of some bricks while they wait for those of others never wait in a circle. For the same reason no
  // caller keeps a PendingCall across calls.
  std::vector<Answer> ask(std::vector<uint16_t> ordinals, const MakeBrickRequest& make, const Caller& caller);
  // A request to one brick about a directory. On kDirBehind the brick's copy is refreshed, on kDirAbsent `absent` says
  // what to do, and kEpochOld is noted in the node and returned.
  Result<wire::Reply> call_dir(uint16_t ordinal, const NodePtr& dir, IfAbsent absent, const MakeDirRequest& make,
                               const Caller& caller, wire::Reply* refusal = nullptr);
  // The same, to the authority of a name. On kEpochOld the name is hashed anew. `asked`: the brick that answered.
  Result<wire::Reply> call_name(const NodePtr& dir, std::string_view name, IfAbsent absent, const MakeDirRequest& make,
                                const Caller& caller, uint16_t* asked = nullptr, wire::Reply* refusal = nullptr);
  // A request about an object, sent to a file's brick or a directory's home. On kStaleHandle, kMoved and kDirAbsent the
  // node's {parent, name} is looked up again; ESTALE if the name leads to another object now. `asked`: the brick that
  // answered.
  Result<wire::Reply> call_object(const NodePtr& node, const MakeObjectRequest& make, const Caller& caller,
                                  wire::Reply* refusal = nullptr, std::span<std::byte> data_into = {},
                                  uint16_t* asked = nullptr);

  // --- Placement and nodes (volume_call.cc) ---
  uint16_t hashed(const NodePtr& dir, std::string_view name) const;  // authority in the directory's epoch
  uint16_t hashed(const wire::DirRecord& dir, std::string_view name) const;
  wire::DirRef dir_ref(const NodePtr& dir) const;
  wire::ObjectRef object_ref(const NodePtr& node) const;  // id and handle; of a directory the id alone
  // The bricks that have the directory, home first.
  std::vector<uint16_t> set_of(const NodePtr& dir) const;
  // Every brick that may hold names of the directory, home first. Normally its set. If home is unclean, the set that it
  // knows may be too small: then all present bricks, and those without the directory answer kDirAbsent.
  std::vector<uint16_t> holders_of(const wire::DirRecord& record, const Caller& caller);
  // Turns a reply's EntryBody into a node and attributes, and notes the object's location, name and record in the node.
  // `dir` may be null (no name is known). `grant`: of the reply (grant_of); it covers the name only if the name's
  // authority has answered. EPROTO: not an object (a stub, or without an id).
  Result<Entry> entry_from(const wire::EntryBody& body, const NodePtr& dir, std::string_view name, uint16_t ordinal,
                           const Grant& grant = {});
  // Looks the node up again by its name. ESTALE: the name leads to another object, or is gone.
  Result<void> relocate(const NodePtr& node, const Caller& caller);

  // --- Names (volume_lookup.cc, directory_attr.cc) ---
  // Call before this mount makes the name: forgets what is remembered of it, since it may exist from now on.
  void will_make(const NodePtr& dir, std::string_view name);
  // Forgets what is remembered of the name. For this mount's own changes, which no brick recalls. Forgetting too much
  // costs a request.
  void forget_name(const NodePtr& dir, std::string_view name);
  Result<Entry> lookup(const NodePtr& dir, std::string_view name, const Caller& caller, Grant* missing = nullptr);
  // A directory's attributes and record from its home (from the backup while home is down), merged over its set.
  Result<Entry> stat_directory(const NodePtr& dir, const Caller& caller);
  // The same from what is cached; empty if a brick would have to be asked.
  std::optional<Entry> known_directory(const NodePtr& dir) const;
  // What one brick has told of it, if that still holds.
  std::optional<Node::BrickAttr> known_attr(const NodePtr& dir, uint16_t brick) const;
  // Notes what a brick has told of it beside the answer to something else. `told`: age_of() that answer.
  void note_after(const NodePtr& dir, const wire::DirAfter& after, Grant told) const;

  // --- Directories over bricks (materialize.cc, directory_attr.cc, volume_remove_dir.cc) ---
  // Adds the brick to the directory's set, at home and at the backup. Returns what the brick needs to make the
  // directory (for Request::bring()): the directory, and missing ones above it as skeletons. Empty: it has the
  // directory.
  Result<std::vector<std::byte>> join(const NodePtr& dir, uint16_t ordinal, const Caller& caller);
  // The same, and makes the directory there; anything that no name leads to is moved out of its way.
  Result<void> materialize(const NodePtr& dir, uint16_t ordinal, const Caller& caller);
  // Makes the directory at the brick only as part of the path to something below it.
  Result<void> make_skeleton(const NodePtr& dir, uint16_t ordinal, const Caller& caller);
  // The node of a directory that is known by its id alone; asks all bricks if this mount does not know it. ENOENT.
  Result<NodePtr> directory(const Id& id, const Caller& caller);
  // Makes the copy at the backup that the record names, if it is missing (dht/route/backup_copies.h).
  Result<void> make_backup(const NodePtr& dir, const Caller& caller);
  // Updates these bricks' copies of the directory to home's record and attributes, all at once.
  Result<void> refresh(const NodePtr& dir, const std::vector<uint16_t>& ordinals, const Caller& caller);
  // After a directory's name has changed: updates its record and path at home, then at the other bricks. One that is
  // down, or has something in the way, keeps the old path: there the directory is found by its id.
  Result<void> move_directory(const Id& id, const NodePtr& to, std::string_view name, const Id& txn,
                              const Caller& caller);
  // The second half of it. `home`: home's answer to the first. `counts`: its counter is the number of the rename.
  void move_copies(const wire::EntryBody& home, const NodePtr& to, std::string_view name, const Id& txn, bool counts,
                   const Caller& caller);
  // A brick has answered kDirRemoved. Asks home whether that is final, and ends a removal whose client has died.
  // Success: repeat the request. ENOENT: it was removed. EBUSY: its removal did not end in time.
  Result<void> revive(const NodePtr& dir, uint16_t ordinal, Patience& patience, const Caller& caller);
  // Moves an object that no name leads to out of the way, into `.voldfs/parked`. `met`: the object that was found
  // there. kOtherId: by now another object lies there, or this one has been given the name again.
  Result<void> park(uint16_t ordinal, const NodePtr& dir, std::string_view name, const wire::EntryBody& met,
                    const Caller& caller);
  // Fetches the directory's record from home, or from the backup while home is down, and notes it in the node.
  Result<wire::DirRecord> fetch_record(const NodePtr& dir, const Caller& caller);
  // The same from home alone: for decisions that an outdated record would make wrong.
  Result<wire::DirRecord> home_record(const NodePtr& dir, const Caller& caller);
  // A directory's attributes over its whole set: the latest times, and a link count that sums up the subdirectories.
  // `home`: the answer of home (or the backup). No request if home is the whole set. `grants` gets the other members'
  // grants.
  Result<wire::Attr> merge_directory(const NodePtr& dir, const wire::EntryBody& home, const Caller& caller,
                                     std::vector<Grant>& grants);

  // --- State that bricks hold for this mount, and notifications ---
  void hold(std::shared_ptr<Reclaimable> what);  // kept weakly, until drop()
  void drop(const Reclaimable* what);
  // The reply to an open of an existing file has brought the file's descriptor.
  void opened_for_mapping(uint16_t ordinal, const wire::Reply& reply, const Id& file, uint32_t flags);
  // Has the kernel forget what it may keep of the node: attributes, a directory's listing and ACL, `with_acl` a file's.
  // Also for this mount's own changes where the kernel expects none. False: it keeps nothing. After an error, which the
  // cache has logged, it may keep it until the validity ends.
  Result<bool> drop_kept(const NodePtr& node, bool with_acl = false);
  void set_lock_granted(std::function<void(uint16_t ordinal, const wire::LockBody&)> take);

  uint32_t dir_copies() const;  // of a directory's record, home's included
  // After this long a transaction's driver counts as dead, and any client that meets the transaction ends it.
  std::atomic<uint32_t> settle_after_ms = wire::kGrantsMsMax;
  // Longer than two servers that have lost their power together may differ in the time they take to start.
  std::atomic<uint32_t> away_after_ms = 300'000;

  // For tests: called before each request; an error ends the request unsent. So a test lets a client die after its
  // n-th.
  BeforeRequest before_request;

  const VolumeOptions options;
  std::shared_ptr<const client::ClientOptions> client_options;
  NodeTable nodes;
  Grants grants;
  DirectoryIds directory_ids;
  // Bytes of pages that open directories keep for their next read (dir_stream.h). A stream may outlive the volume.
  const std::shared_ptr<std::atomic<size_t>> kept_page_bytes = std::make_shared<std::atomic<size_t>>(0);
  std::atomic<Caches*> caches = nullptr;
  std::atomic<NameCache*> name_cache = nullptr;
  NodePtr root;
  const std::unique_ptr<BackupCopies> backup_copies;
  // Opens that have ended (volume_open.cc).
  bool tell_released(uint16_t ordinal, const std::vector<uint32_t>& opens);
  ToldLater<uint32_t> releases{
      {.together = 4096, .waiting = 32},
      [this](uint16_t brick, const std::vector<uint32_t>& opens) { return tell_released(brick, opens); }};
  // Transactions that are cleaned up, whose record the deciding brick may drop (settle.cc).
  bool tell_finished(uint16_t authority, const std::vector<Id>& txns);
  ToldLater<Id> finished_txns{
      {.together = 64, .waiting = 1024},
      [this](uint16_t authority, const std::vector<Id>& txns) { return tell_finished(authority, txns); }};
  const std::unique_ptr<KnownListings> known_listings;
  // Caches of names, by the operation that they serve; forget_name() clears a name in all of them.
  const std::unique_ptr<KnownEntries> known_entries;  // lookups, from answers to lookups
  const std::unique_ptr<RecentNames> recent_names;    // a rename: what its two names led to
  const std::unique_ptr<LookAhead> look_ahead;        // lookups, from a listing made ahead
  std::shared_ptr<LockWaits> lock_waits;              // made on first use
  std::once_flag lock_waits_made;

 private:
  void connect_bricks(const VolumeMap& map);  // REQUIRES: mutex_
  void heed_options(const VolumeMap& map);    // REQUIRES: mutex_
  bool ask_for_map(uint16_t ordinal);
  Result<void> fetch_root(uint16_t ordinal);
  // The place among the brick's answers of one to a change of this mount's.
  Grant age_of_change(const wire::Reply& reply) const;
  // `thread`: the application's, for which the request was sent.
  void note_answer(uint16_t ordinal, const wire::Reply& reply, uint32_t thread);
  void note_own_changes(const wire::Request& request, const wire::Reply& reply, uint32_t thread);
  void note_directories(const wire::Reply& reply, uint32_t thread);
  void outdate_answers(const NodePtr& changed, uint32_t thread);
  Result<void> stamp(uint16_t ordinal, wire::Request& request);  // before_request, map version
  client::Notifications notifications(uint16_t ordinal);
  void answer_recall(uint16_t ordinal, const wire::RecallBody& recall, std::string_view name,
                     client::Acknowledge acknowledge);
  // These drop all but names from the caches. After an error something is left until the brick's grants end.
  Result<void> take_back(uint16_t ordinal, const wire::RecallBody& recall, bool by_other = false);
  Result<void> drop_all(uint16_t ordinal);
  bool reclaim_all(uint16_t ordinal, bool lost);

  // By a node's id, for drop_kept(): a recall that finds nothing left to invalidate must not be answered while another
  // thread is still at it. Before the locks of Grants and Node.
  std::array<std::mutex, 64> invalidating_;
  mutable std::mutex mutex_;              // leaf: never held across a request or a callback
  std::shared_ptr<const VolumeMap> map_;  // guarded by mutex_
  std::string map_text_;                  // guarded by mutex_; as it came: a newer voldfs may say more in it
  std::unordered_map<uint16_t, uint64_t> maps_passed_on_;                      // guarded by mutex_; versions
  std::unordered_map<uint16_t, std::unique_ptr<client::BrickClient>> bricks_;  // guarded by mutex_; only grows
  std::unordered_map<const Reclaimable*, std::weak_ptr<Reclaimable>> held_;    // guarded by mutex_
  std::function<void(uint16_t ordinal, const wire::LockBody&)> lock_granted_;  // guarded by mutex_

  std::array<std::atomic<bool>, wire::kOrdinalMax + 1> unclean_{};  // by ordinal
  std::unique_ptr<MapWatch> map_watch_;                             // made by open(), ended before the clients
  Later late_acknowledgements_;                                     // of recalls that the kernel has refused

  friend class Volume;
};

// Lives while this mount removes or moves a name. What is remembered of the name serves the operation, and is outdated
// after it, whatever its result: the destructor forgets it before the kernel gets its answer.
class [[nodiscard]] NameChange {
 public:
  NameChange(Volume::Impl& volume, const NodePtr& dir, std::string_view name)
      : volume_(volume), dir_(dir), name_(name) {}
  ~NameChange() { volume_.forget_name(dir_, name_); }
  NameChange(const NameChange&) = delete;
  NameChange& operator=(const NameChange&) = delete;

 private:
  Volume::Impl& volume_;
  const NodePtr dir_;
  const std::string_view name_;
};

}  // namespace voldfs::dht
