#pragma once

#include <cstdint>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// Tracks the inodes that this replica is changing at the moment, and the last position in the primary's stream of
// updates at which this replica's files were exactly equal to the primary's.
//
// A replica records an inode's ctime after each change, and treats any other ctime as the work of another program (see
// CtimeTable). Between the system call and that record, the ctime is wrong for a harmless reason, and this class tells
// the two cases apart. Its state is also stored in the memory-mapped file `in-flight`, so that the next process can do
// the same after a kill. No change waits for that file to be synced, so the file cannot be relied on after a power
// loss.
//
// The Tree owns the object. At startup, the Journal calls open(), recovers the leftover inodes, and calls clear().
// After that, CtimeTable::Change calls add() and remove() around each change. Any thread may call any method.
class InFlight {
 public:
  // The state that the previous process has left in the file.
  struct Leftovers {
    Position position;
    std::vector<InodeKey> inodes;
  };

  InFlight() = default;
  ~InFlight();
  InFlight(const InFlight&) = delete;
  InFlight& operator=(const InFlight&) = delete;

  // Maps the file in `folder`, and returns its content. Call it while no change is in progress.
  Result<Leftovers> open(int folder);
  // Erases the leftover inodes from the file, once the caller has recovered them.
  // REQUIRES: open() has succeeded.
  void clear();

  // Adds an inode, and returns the place to pass to remove(). The same inode may be added several times. Only the first
  // kInFlightStoredMax places are stored in the file.
  size_t add(const InodeKey& inode);
  void remove(size_t place);
  bool contains(const InodeKey& inode) const;

  // Stores the position in the file. An empty Position means that the files match no position.
  void set_position(const Position& position);

 private:
  struct File;

  void set(size_t place, const InodeKey& inode) REQUIRES(mutex_);

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::vector<InodeKey> inodes_ GUARDED_BY(mutex_);  // An empty key marks a free place.
  File* file_ GUARDED_BY(mutex_) = nullptr;          // Null until open() has succeeded.
};

}  // namespace voldfs::replica
