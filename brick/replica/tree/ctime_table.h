#pragma once

#include <utility>

#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/key_table.h"

namespace voldfs::replica {

// Keeps a failover from changing the ctimes that clients see. No system call sets a ctime, so a secondary notes the
// primary's beside that of its own inode. The note holds until the inode's ctime moves. A primary therefore writes
// nothing here, and a note that is lost or outdated only lets the inode's own ctime show. Any thread.
class CtimeTable {
 public:
  explicit CtimeTable(unique_fd folder) : notes_(std::move(folder), ".ctime") {}

  // The inode at `fd`, as it is now, has `primary.ctime` in the set. A full disk is no error, and loses the note.
  Result<void> note(int fd, const InodeCtime& primary);
  // The set's ctime of an inode whose own is `own`. A note that cannot be read is logged, and counts as lost.
  Timestamp translate(const InodeKey& key, const Timestamp& own);
  Result<void> forget(const InodeKey& key);

 private:
  KeyTable notes_;
};

}  // namespace voldfs::replica
