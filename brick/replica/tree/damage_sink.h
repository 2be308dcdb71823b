#pragma once

#include "brick/base/result.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/tree/unverified_level.h"

namespace voldfs::replica {

// The interface through which RecordingDisk reports the damage that requests find in the primary's copy of the files.
// It keeps the policy (docs/design/damage.md) out of the code that makes system calls. DamageResponse is the real
// implementation, and the default methods ignore all damage.
//
// A call may block while the replicas compare their copies. It may also hand over the primary role to a replica with an
// intact copy, which then runs the request again. Any thread may call the methods, but not while it is inside a change
// (between UpdateSink::begin() and end()).
class DamageSink {
 public:
  virtual ~DamageSink() = default;

  // Returns false if this copy of the inode must not be served, because it is marked as damaged and blocked (withheld).
  virtual bool admits(const InodeKey&) { return true; }
  // Reports that the item (an entry, an inode's attributes, or a range of data) cannot be read from this replica's
  // disk.
  virtual void on_unreadable(const Item&) {}
  // Reports that the inode is lost (the replica's index of inodes lists it, but it cannot be opened), or has been moved
  // out of the brick. Returns true if that is damage, and false if the inode should be treated as removed.
  virtual bool on_lost_inode(const InodeKey&) { return false; }
  // Reports that another program has created an entry in the directory, and that no comparison has moved the entry into
  // the quarantine (the folder in which a replica keeps such files for the administrator).
  virtual void on_foreign_entry(int /*dir*/, const InodeKey&) {}
  // Compares the copies of an inode before a request uses it. It is called if the inode's unverified level (how much
  // must be compared after another program has modified the inode) is above `tolerated`, or if the inode is a directory
  // with an entry that has no key (an id on all replicas). Returns true if the copies were compared and this one may be
  // used, and false if there is no other copy to compare with. Fails with EIO if this copy must not be used.
  virtual Result<bool> verify_before_use(int /*fd*/, const InodeKey&, UnverifiedLevel /*tolerated*/) { return false; }
  // Compares the copies of the item before a rebalance moves it. An error means that the item must not be moved;
  // store::Disk::check_copies() lists the errors.
  virtual Result<void> check_copies(const Item&) { return {}; }
  // Reports that another replica's copy may be damaged. The comparison runs in the background.
  virtual void suspect_other_copies(const InodeKey&) {}
  // Reports that the other replicas have read different data for the item, and waits until the copies are compared.
  // Fails with EIO if this copy must not be used.
  virtual Result<void> verify_own_copy(const Item&) { return {}; }

  // Returns a shared sink that ignores all damage.
  static DamageSink& none() {
    static DamageSink sink;
    return sink;
  }
};

}  // namespace voldfs::replica
