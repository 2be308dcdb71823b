#pragma once

#include "brick/base/id.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/key_table.h"

namespace voldfs::replica {

// Stores, for each inode of a replica, evidence that helps to decide which copy is correct when the replicas differ
// (docs/design/damage.md, "Comparing and repairing").
//
// When a comparison finds that all copies of an inode match, each replica stores the digests together with the inode's
// ctime. If the inode later has the same ctime but different digests, this copy has been corrupted. Any regular change
// moves the ctime and so invalidates the digests, which means that updates never have to write to this table.
//
// A heal (the repair of one replica from another) records which replica it has copied an inode from. Such a copy is not
// independent of its source, so the two must not outvote a third replica.
//
// The Tree owns the table, and any thread may call any method. If the disk is full, a note is silently not stored.
class DigestTable {
 public:
  // The stored record of one inode. A missing record is all zeros.
  struct Note {
    // The inode's ctime on this disk when the digests were taken, or 0 if there are no digests.
    uint64_t ctime_ns = 0;
    // The digests of the attributes and of the content, on which all copies agreed.
    uint64_t attributes = 0, content = 0;
    // The result of origin_of() for the replica from which a heal has copied the inode. It is 0 if no heal has changed
    // the inode since all copies last matched.
    uint64_t origin = 0;

    // Returns whether the digests are valid for an inode with this ctime.
    bool holds_at(const Timestamp& ctime) const { return ctime_ns != 0 && ctime_ns == in_ns(ctime); }
    bool operator==(const Note&) const = default;
  };
  // The `origin` of an inode that has been healed from more than one replica.
  static constexpr uint64_t kSeveralOrigins = 2;
  static uint64_t in_ns(const Timestamp& time);
  // Returns a hash of a replica's voter id (its id in elections). The hash is always odd, so it differs from 0 and from
  // kSeveralOrigins.
  static uint64_t origin_of(const Id& voter);

  // `folder` is `.voldfs/replica/inodes`.
  explicit DigestTable(unique_fd folder) : notes_(std::move(folder), ".digest") {}

  // Returns the inode's note. If the note cannot be read, it logs a warning and returns an empty one.
  Note get(const InodeKey& key);
  Result<void> put(const InodeKey& key, const Note& note);
  Result<void> forget(const InodeKey& key);
  // Erases the digests of the keys in [first, limit), but keeps their origins. It is called after a crash, when the
  // data of recently changed inodes may not correspond to their ctimes.
  Result<void> drop_digests(const InodeKey& first, const InodeKey& limit);

 private:
  KeyTable notes_;
};

}  // namespace voldfs::replica
