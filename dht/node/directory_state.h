#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "brick/base/clock.h"
#include "brick/wire/types.h"
#include "dht/lease/grant.h"
#include "dht/node/known_names.h"
#include "dht/util/small_mutex.h"

// What a mount keeps of a directory beside its identity and location. Any thread; each mutex is a leaf.
namespace voldfs::dht {

// A directory's attributes on one brick.
struct BrickAttr {
  Grant grant;  // its sequence orders the replies of one brick
  wire::Attr attr{};
  uint32_t subdirectories = 0;
  uint32_t times_change = 0;  // as in the record
  int64_t told_ms = boottime_ms();
};

// The attributes that each brick has reported last. While their grants hold, a stat merges them without a request.
// After that they are used only while the brick is down.
class BrickAttrs {
 public:
  // Ignores an older reply, because replies can overtake each other.
  void note(const BrickAttr& told);
  // What the brick has reported before `since` is out of date.
  void forget(Grant since);
  // The same for all bricks.
  void forget_all();
  std::optional<BrickAttr> of(uint16_t brick) const;
  // Whether a brick has reported something after the reply that one of these grants came with.
  bool has_newer(std::span<const Grant> grants) const;

 private:
  mutable SmallMutex mutex_;
  std::vector<BrickAttr> attrs_;  // guarded by mutex_; unordered
};

// KnownNames under a lock, allocated on first use.
class SharedKnownNames {
 public:
  // Calls `use` with the lock held.
  void use(const std::function<void(KnownNames&)>& use);
  // As in KnownNames.
  void will_have(std::string_view name) {
    use([name](KnownNames& names) { names.will_have(name); });
  }
  void end();
  std::vector<Grant> grants_of_missing(std::string_view name) const;
  Grant grant_of_missing(std::string_view name, uint16_t authority) const;

 private:
  mutable SmallMutex mutex_;
  std::unique_ptr<KnownNames> names_;  // guarded by mutex_
};

// This mount's own changes of a directory.
class OwnChanges {
 public:
  OwnChanges();
  // Grows with each change. Starts at a value that no earlier node of the directory has had.
  uint64_t count() const { return count_.load(); }
  // Whether a change has begun whose result the application does not have yet (Changing).
  bool is_in_flight() const { return in_flight_.load() != 0; }

  // The brick has made a change, which a power failure may undo until an fsync follows.
  void note_at(uint16_t brick);
  bool has_unsynced(uint16_t brick) const;
  void note_synced(uint16_t brick, uint64_t count);  // `count`: as before the fsync was sent

 private:
  friend class Changing;
  std::atomic<uint64_t> count_;
  std::atomic<uint16_t> in_flight_ = 0;
  mutable SmallMutex mutex_;
  std::vector<std::pair<uint16_t, uint64_t>> unsynced_;  // guarded by mutex_: a brick, and its last change
};

// The bricks that were down during a listing. From then on all readers read them last, in this order. With an order of
// its own, a reader that continues at another reader's position would miss names.
class PostponedBricks {
 public:
  void add(uint16_t brick);
  std::vector<uint16_t> all() const;

 private:
  mutable SmallMutex mutex_;
  std::vector<uint16_t> bricks_;  // guarded by mutex_
};

// The listings that this mount is in the middle of. A mover waits for them before it changes the directory's layout,
// because a position in a listing is valid in one layout only.
class UnfinishedListings {
 public:
  // The stream counts until end(), or until `until_ms` (CLOCK_BOOTTIME) if it is not noted again.
  void note(const void* stream, int64_t until_ms);
  void end(const void* stream);
  bool any() const;

 private:
  mutable SmallMutex mutex_;
  std::vector<std::pair<const void*, int64_t>> streams_;  // guarded by mutex_
};

// By these LookAhead decides whether to fetch the directory.
struct PrefetchCounters {
  std::atomic<uint16_t> lookups_asked = 0;  // lookups that cost a request since the last fetch
  std::atomic<uint8_t> fetches_unused = 0;  // since a fetched entry has last served a lookup
  std::atomic<bool> fetched_ahead = false;  // a fetch is under way
};

struct DirectoryState {
  BrickAttrs attrs;
  SharedKnownNames names;
  OwnChanges changes;
  PostponedBricks postponed;
  UnfinishedListings listings;
  PrefetchCounters prefetch;
};

}  // namespace voldfs::dht
