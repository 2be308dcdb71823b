#pragma once

#include <sys/types.h>

#include "fuse/daemon/mount_point.h"

namespace voldfs::fuse {

// A process that ends the FUSE connection when this one is killed. As a rule the kernel does so itself, once all
// threads have gone. But a thread that drops pages sleeps, deaf to signals, until the reads that have them locked are
// answered (fs/fuse/inode.c, fuse_reverse_inval_inode), and by then nobody is left to answer. Only an end of the
// connection helps then: neither another kill does, nor umount(8), which waits for the mount, too.
class Guard {
 public:
  // `unmounts`: takes the mount away, too, if it is still on its directory. REQUIRES: the calling thread is the
  // process's first one, so that no other outlives the process's work.
  Guard(const MountPoint& point, bool unmounts);
  ~Guard();  // dismisses it
  Guard(const Guard&) = delete;
  Guard& operator=(const Guard&) = delete;

 private:
  pid_t pid_ = -1;
};

}  // namespace voldfs::fuse
