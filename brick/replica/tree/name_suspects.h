#pragma once

#include <optional>
#include <utility>

#include "brick/base/mutex.h"
#include "brick/base/range_set.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

// The set of files ("suspects") that may have lost a name on this disk because all replicas lost power.
//
// A power loss can undo a link or a rename that was not synced yet, and the name check (scrub) later restores such
// names from the volume's other bricks. Until then, a file whose last name a client removes may still be needed under a
// lost name. The store asks RecordingDisk::may_have_lost_name() about such a file, and can free it at once if it is not
// a suspect.
//
// The set is derived from the dirty-region log, in which a replica durably records an inode before it changes the
// inode. A link makes its file dirty, and a rename makes the source directory dirty. So the suspects are the files that
// were dirty at the power loss, and the files in directories that were dirty. Those directories are not listed in
// advance. Instead, a file is added when it leaves one of them.
//
// The primary creates the set after its election, and passes it to its RecordingDisk. Any thread may call any method.
class NameSuspects {
 public:
  // Creates a set that contains every file, for the case that nothing is known.
  NameSuspects() = default;
  // `dirty` has the keys (the ids on all replicas) of the inodes that were dirty at the power loss. The keys from
  // `first_new` on were assigned afterwards.
  NameSuspects(RangeSet<InodeKey> dirty, const InodeKey& first_new) : first_new_(first_new), keys_(std::move(dirty)) {}

  // Adds `inode` to the set if `dir` was dirty. Call it before `inode` loses its name in `dir`.
  void note_leaving(const InodeKey& dir, const InodeKey& inode) {
    if (!first_new_ || inode >= *first_new_) return;
    const MutexLock lock(mutex_);
    if (!keys_.contains(dir)) return;
    const InodeKey next{inode.term, inode.serial + 1};
    if (keys_.size() < kNameSuspectsMax) keys_.add(inode, next);
    else keys_.add_joined(inode, next);
  }

  // Returns whether the file is a suspect. The answer is valid only for a file that has lost its last name, because
  // only then has note_leaving() seen all of its directories.
  bool contains(const InodeKey& file) const {
    if (!first_new_) return true;
    const MutexLock lock(mutex_);
    return file < *first_new_ && keys_.contains(file);
  }

 private:
  const std::optional<InodeKey> first_new_;  // Empty if every file is a suspect.
  mutable Mutex<LockLevel::kLeaf> mutex_;
  RangeSet<InodeKey> keys_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
