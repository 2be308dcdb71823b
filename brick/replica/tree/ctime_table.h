#pragma once

#include <array>
#include <optional>

#include "brick/replica/tree/in_flight.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/key_table.h"
#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/unverified_level.h"

namespace voldfs::replica {

class KeyMap;

// Stores a "note" for each inode of a replica, with the inode's ctime after the last change that the replica itself
// made. No system call can set a ctime, which gives the table two purposes:
//
//   - It detects out-of-band changes, which another program has made directly in the brick. If an inode's ctime differs
//     from its note, the inode is unverified until it has been compared with the other replicas (see UnverifiedLevel).
//   - It keeps the ctime that clients see stable across a failover. Each replica's inode has a different ctime, so the
//     note also contains the primary's ctime, which this replica reports if it becomes primary.
//
// The Tree owns the table. Code that changes an inode holds a Change while it does so, and code that is about to use an
// inode asks for its unverified_level(). The notes are stored by inode key (the id of an inode on all replicas) in a
// KeyTable, with a cache in front. If a note cannot be read, or cannot be written because the disk is full, its inode
// counts as modified out of band.
//
// Any thread may call any method. Inodes are passed as a descriptor `fd` together with their key.
class CtimeTable {
 public:
  // Marks an inode as being changed by this replica, so that its new ctime is not mistaken for an out-of-band change.
  // Create it before the system call, and destroy it afterwards. The constructor first records any earlier out-of-band
  // change, so the replica's own change never makes an unverified inode look verified.
  class Change {
   public:
    // `fd` is borrowed. `is_new` means that the inode is only now getting this key, so there is no note to check.
    Change(CtimeTable& table, int fd, const InodeKey& key, bool is_new = false);
    ~Change();  // Calls finish() if that has not been done, and logs its error.
    Change(const Change&) = delete;
    Change& operator=(const Change&) = delete;

    const InodeKey& key() const { return key_; }
    // Returns the level that the inode had before the change.
    UnverifiedLevel unverified() const { return unverified_; }
    // Writes the note, unless `fd` is -1. On a secondary, `primary` is the inode's ctime on the primary.
    Result<void> finish(int fd, const std::optional<Timestamp>& primary = {});

   private:
    CtimeTable& table_;
    const int fd_;
    const InodeKey key_;
    const UnverifiedLevel unverified_;
    const size_t place_;  // The result of InFlight::add().
    bool is_finished_ = false;
  };

  // `folder` is `.voldfs/replica/inodes`. `keys` and `in_flight` must outlive this object.
  CtimeTable(unique_fd folder, KeyMap& keys, InFlight& in_flight)
      : notes_(std::move(folder), ".ctime"), keys_(keys), in_flight_(in_flight) {}

  // Enables the detection of out-of-band changes for ctimes after `time`. Earlier ctimes are trusted, because they may
  // come from an older release that wrote no notes as primary. Without this call, all ctimes are trusted. Call it
  // before any other thread uses the table.
  void watch_from(const Timestamp& time) { watched_from_ = time; }
  const Timestamp& watched_from() const { return watched_from_; }

  // Records the inode's present ctime as this replica's own work, and `primary.ctime` as the ctime that clients see.
  Result<void> note(int fd, const InodeCtime& primary) { return renew(fd, primary.key, primary.ctime, {}); }
  // Returns the ctime that clients should see for an inode whose ctime on this disk is `own`. That is the primary's
  // ctime if the note still matches `own`, and otherwise `own` itself.
  Timestamp translate(const InodeKey& key, const Timestamp& own);
  // Erases the note of a removed inode.
  Result<void> forget(const InodeKey& key);

  // Returns how much of the inode is unverified. That is kAll if its ctime shows an out-of-band change, and otherwise
  // the level in its note. The note is not changed.
  UnverifiedLevel unverified_level(int fd, const InodeKey& key) { return assess(fd, key, false); }
  // A shortcut for callers that already know the inode's ctime `own`. True means that the level is kNone. False is not
  // conclusive, and the caller must then ask unverified_level().
  bool is_unmodified(const InodeKey& key, const Timestamp& own);
  // Like unverified_level(), but also stores the present ctime and level in the note. Call it before reading the inode
  // for a comparison. If another program changes the inode after this call, the ctime differs from the note again, so
  // the inode stays unverified in spite of lower_unverified_level().
  UnverifiedLevel begin_comparison(int fd, const InodeKey& key) { return assess(fd, key, true); }
  // Lowers the level in the note to `to` after a comparison. It never raises the level.
  Result<void> lower_unverified_level(const InodeKey& key, UnverifiedLevel to);
  // Accepts the inode's present ctime as this replica's own work. The level in the note is raised to `unverified` if it
  // is lower.
  Result<void> accept(int fd, const InodeKey& key, UnverifiedLevel unverified = UnverifiedLevel::kNone) {
    return renew(fd, key, {}, unverified);
  }

 private:
  // The stored format of a note. A missing note is all zeros.
  struct Note {
    Timestamp own;  // The inode's ctime on this disk.
    int64_t primary_seconds = 0;
    uint32_t primary_nanoseconds = 0;
    uint32_t unverified = 0;  // An UnverifiedLevel.

    bool operator==(const Note&) const = default;
  };
  // One entry of the cache. Its mutex also protects the stored notes of all keys that hash to this slot.
  struct Slot {
    Mutex<LockLevel::kAboveLeaf> mutex;
    InodeKey key GUARDED_BY(mutex);
    Note note GUARDED_BY(mutex);
  };

  // Returns the inode's level. With `notes_out_of_band_change`, a newly found change is also stored in the note.
  UnverifiedLevel assess(int fd, const InodeKey& key, bool notes_out_of_band_change);
  // Stores the inode's present ctime in its note, and raises the level to at least `unverified`.
  Result<void> renew(int fd, const InodeKey& key, const std::optional<Timestamp>& primary, UnverifiedLevel unverified);
  Slot& slot_of(const InodeKey& key) { return slots_[store::InodeKeyHash()(key) % slots_.size()]; }
  // Returns whether the ctime `own` is trusted, because it matches the note or is not after watched_from().
  bool explains(const Note& note, const Timestamp& own) const;
  Note load(Slot& slot, const InodeKey& key) REQUIRES(slot.mutex);
  // Stores the note for the key that was last passed to load() with this slot. A full disk is not an error.
  Result<void> save(Slot& slot, const Note& note) REQUIRES(slot.mutex);

  KeyTable notes_;
  KeyMap& keys_;
  InFlight& in_flight_;
  Timestamp watched_from_{INT64_MAX, 0};
  std::array<Slot, kKeyCacheSlots> slots_;
};

}  // namespace voldfs::replica
