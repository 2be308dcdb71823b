#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "brick/base/mutex.h"
#include "fuse/protocol/limits.h"

namespace voldfs::fuse {

// The 32-bit inode numbers of a mount with enable-ino32.
//
// A file's number is a hash of its 64-bit number, so all mounts agree on it. Among 100,000 files two hashes are
// probably equal, and cp, tar and find would take the two files for one. So the table records which file has each
// number, and a later file gets the next free one. A number is never taken back while the mount lasts.
//
// When the table is full, a further file gets a number that no recorded file has, but it is not recorded. Two such
// files may share a number.
//
// Any thread.
class Ino32Table {
 public:
  explicit Ino32Table(size_t files_max = kIno32FilesMax) : files_max_(files_max) {}

  // Gives the same result for the same `inode` each time. The root keeps 1.
  uint32_t number_of(uint64_t inode);

 private:
  struct Slot {
    uint32_t number = 0;  // 0: the slot is free
    uint32_t owner = 0;   // the other half of the file's hash
  };
  Slot& slot_of(uint32_t number) REQUIRES(mutex_);
  void grow() REQUIRES(mutex_);

  const size_t files_max_;
  // No other lock is taken while it is held.
  Mutex<LockLevel::kUnordered> mutex_;
  // The table uses open addressing; the size is a power of two, and a quarter of the slots stay free.
  std::vector<Slot> slots_ GUARDED_BY(mutex_) = std::vector<Slot>(1024);
  size_t files_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::fuse
