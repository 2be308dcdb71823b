#pragma once

#include <array>
#include <optional>

#include "brick/replica/tree/unverified_level.h"
#include "brick/replica/tree/in_flight.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/key_table.h"
#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

class KeyMap;

// Notes each inode's ctime after each change that this replica makes. No system call sets a ctime, so any other one
// shows that another program has touched the inode. For the same reason the note also holds the primary's ctime, which
// clients go on seeing after a failover. A note that cannot be read, or that a full disk refuses, is lost: its inode
// counts as touched. Any thread.
class CtimeTable {
 public:
  // Lives from before this replica changes an inode until after it. It keeps the inode's doubt as it is.
  class Change {
   public:
    // `fd` is borrowed. `is_new`: the inode is only now getting this key.
    Change(CtimeTable& table, int fd, const InodeKey& key, bool is_new = false);
    ~Change();  // calls finish(), and logs its error
    Change(const Change&) = delete;
    Change& operator=(const Change&) = delete;

    const InodeKey& key() const { return key_; }
    UnverifiedLevel unverified() const { return unverified_; }
    // Writes the note, unless `fd` is -1. `primary`: the set's ctime, if that is not the inode's own.
    Result<void> finish(int fd, const std::optional<Timestamp>& primary = {});

   private:
    CtimeTable& table_;
    const int fd_;
    const InodeKey key_;
    const UnverifiedLevel unverified_;
    const size_t place_;  // in InFlight
    bool is_finished_ = false;
  };

  CtimeTable(unique_fd folder, KeyMap& keys, InFlight& in_flight)
      : notes_(std::move(folder), ".ctime"), keys_(keys), in_flight_(in_flight) {}

  // Earlier ctimes may be the work of a release that wrote no notes as primary. Without this call nothing is touched.
  // Before any other thread uses the table.
  void watch_from(const Timestamp& time) { watched_from_ = time; }
  const Timestamp& watched_from() const { return watched_from_; }

  // The inode at `fd`, as it is now, has `primary.ctime` in the set.
  Result<void> note(int fd, const InodeCtime& primary) { return renew(fd, primary.key, primary.ctime, {}); }
  // The set's ctime of an inode whose own is `own`.
  Timestamp translate(const InodeKey& key, const Timestamp& own);
  Result<void> forget(const InodeKey& key);

  UnverifiedLevel unverified_level(int fd, const InodeKey& key) { return assess(fd, key, false); }
  // Spares that call where the inode's own ctime is at hand. False says nothing.
  bool is_unmodified(const InodeKey& key, const Timestamp& own);
  // As unverified_level(). If another program changes the inode after this, lower_unverified_level() leaves it touched.
  UnverifiedLevel begin_comparison(int fd, const InodeKey& key) { return assess(fd, key, true); }
  Result<void> lower_unverified_level(const InodeKey& key, UnverifiedLevel to);
  // Takes the present ctime for this replica's own work. The noted doubt stays, or rises to `unverified`.
  Result<void> accept(int fd, const InodeKey& key, UnverifiedLevel unverified = UnverifiedLevel::kNone) {
    return renew(fd, key, {}, unverified);
  }

 private:
  struct Note {
    Timestamp own;
    int64_t primary_seconds = 0;
    uint32_t primary_nanoseconds = 0;
    uint32_t unverified = 0;

    bool operator==(const Note&) const = default;
  };
  // Caches one note. The mutex covers the notes of all keys that hash to it.
  struct Slot {
    Mutex<LockLevel::kAboveLeaf> mutex;
    InodeKey key GUARDED_BY(mutex);
    Note note GUARDED_BY(mutex);
  };

  UnverifiedLevel assess(int fd, const InodeKey& key, bool notes_out_of_band_change);
  Result<void> renew(int fd, const InodeKey& key, const std::optional<Timestamp>& primary, UnverifiedLevel unverified);
  Slot& slot_of(const InodeKey& key) { return slots_[store::InodeKeyHash()(key) % slots_.size()]; }
  bool explains(const Note& note, const Timestamp& own) const;
  Note load(Slot& slot, const InodeKey& key) REQUIRES(slot.mutex);
  Result<void> save(Slot& slot, const Note& note) REQUIRES(slot.mutex);  // after load()

  KeyTable notes_;
  KeyMap& keys_;
  InFlight& in_flight_;
  Timestamp watched_from_{INT64_MAX, 0};
  std::array<Slot, kKeyCacheSlots> slots_;
};

}  // namespace voldfs::replica
