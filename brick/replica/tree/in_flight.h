#pragma once

#include <cstdint>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// The inodes that this replica is changing right now, and the last position at which it was exact. Both are also
// stored into a mapped file, which outlives a kill but not a power loss. Any thread.
class InFlight {
 public:
  struct Leftovers {
    Position position;
    std::vector<InodeKey> inodes;
  };

  InFlight() = default;
  ~InFlight();
  InFlight(const InFlight&) = delete;
  InFlight& operator=(const InFlight&) = delete;

  // Maps the file in `folder`, and returns what the last process has left there. Call it while nothing changes.
  Result<Leftovers> open(int folder);
  // Call when the inodes of those remains are dealt with.
  void clear();

  // An inode may be added several times. Returns the place for remove().
  size_t add(const InodeKey& inode);
  void remove(size_t place);
  bool contains(const InodeKey& inode) const;

  void set_position(const Position& position);

 private:
  struct File;

  void set(size_t place, const InodeKey& inode) REQUIRES(mutex_);

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::vector<InodeKey> inodes_ GUARDED_BY(mutex_);  // none: a free place
  File* file_ GUARDED_BY(mutex_) = nullptr;
};

}  // namespace voldfs::replica
