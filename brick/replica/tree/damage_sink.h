#pragma once

#include "brick/base/result.h"
#include "brick/replica/tree/unverified_level.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// Hears of damage that a primary's requests meet. A call may wait, and end the term, so that the successor runs the
// request again. This class itself ignores all. Any thread, outside of any change.
class DamageSink {
 public:
  virtual ~DamageSink() = default;

  // False: this copy of the inode must not be served.
  virtual bool admits(const InodeKey&) { return true; }
  virtual void on_unreadable(const Item&) {}
  // The inode's record leads to nothing (Tree::is_lost). Returns whether that is damage.
  virtual bool on_lost_inode(const InodeKey&) { return false; }
  // Another program has put something into the directory, and no comparison has moved that into the quarantine.
  virtual void on_foreign_entry(int /*dir*/, const InodeKey&) {}
  // The inode is more in doubt than `tolerated`, or is a directory with an entry that has no key. True: the copies
  // were compared, and this one stands. False: there is no other to compare with. EIO: it must not be used.
  virtual Result<bool> verify_before_use(int /*fd*/, const InodeKey&, UnverifiedLevel /*tolerated*/) { return false; }
  // See store::Disk.
  virtual Result<void> check_copies(const Item&) { return {}; }
  // Another replica's copy may be damaged. Does not wait.
  virtual void suspect_other_copies(const InodeKey&) {}
  // The other replicas have read other data. EIO: this copy must not be used.
  virtual Result<void> verify_own_copy(const Item&) { return {}; }

  static DamageSink& none() {
    static DamageSink sink;
    return sink;
  }
};

}  // namespace voldfs::replica
