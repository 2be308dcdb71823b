#pragma once

#include <optional>
#include <utility>

#include "brick/base/mutex.h"
#include "brick/base/range_set.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

// The files of which a power cut may have taken a name from this disk. A link makes its file dirty, and a rename the
// directory that the file leaves. So they are those that were dirty at the cut, or lay in a directory that was. Any
// thread.
class NameSuspects {
 public:
  // Nothing is known, and so each file is one.
  NameSuspects() = default;
  // Inodes from `first_new` on were made after the cut.
  NameSuspects(RangeSet<InodeKey> dirty, const InodeKey& first_new) : first_new_(first_new), keys_(std::move(dirty)) {}

  // Call before `inode` loses its name in `dir`.
  void note_leaving(const InodeKey& dir, const InodeKey& inode) {
    if (!first_new_ || inode >= *first_new_) return;
    const MutexLock lock(mutex_);
    if (!keys_.contains(dir)) return;
    const InodeKey next{inode.term, inode.serial + 1};
    if (keys_.size() < kNameSuspectsMax) keys_.add(inode, next);
    else keys_.add_joined(inode, next);
  }

  // For a file that has lost its last name.
  bool contains(const InodeKey& file) const {
    if (!first_new_) return true;
    const MutexLock lock(mutex_);
    return file < *first_new_ && keys_.contains(file);
  }

 private:
  const std::optional<InodeKey> first_new_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  RangeSet<InodeKey> keys_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
