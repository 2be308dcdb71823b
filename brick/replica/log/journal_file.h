#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/log/change_log.h"
#include "brick/replica/log/history.h"
#include "brick/replica/tree/inode_state.h"

namespace voldfs::replica {

// The state that a Journal stores besides its two logs. It tells how far the replica's tree (its copy of the files) can
// be trusted, and describes the last checkpoint, at which the file system was synced.
struct JournalHeader {
  // How far the tree can be trusted. journal.h lists the conditions and their order.
  Condition condition = Condition::kUnusable;
  bool is_closed = false;  // The replica stopped in an orderly way: the tree was synced, and has not changed since.
  bool has_failed_sync = false;          // A sync of the file system has failed since the last heal.
  Id boot{};                             // The boot of the server in which the header was written.
  InodeKey first_new = store::kRootKey;  // Inodes from this key on are newer than the checkpoint.
  History history{};
  std::optional<Bookmark> bookmark{};  // The progress of an unfinished full heal.
  uint64_t dirty_slots = 0;            // The number of slots in the dirty-region log.
  ChangeLog::Layout changes{};
  // The time from which an unexpected ctime counts as a change by another program. An older release erases it.
  std::optional<Timestamp> watched_from{};

  // Returns what a process that starts in the boot `host_boot` knows about the tree. Unless the journal was closed, the
  // condition is at best kInexact within the same boot, and at best kLostCache after a reboot.
  TreeState state_in(const Id& host_boot) const;
};

// The file `.voldfs/replica/journal`, which stores a JournalHeader. Journal opens it at the start, and calls store() at
// each checkpoint and when the condition drops.
//
// The file has two checksummed copies of the header, each with a sequence number. They are overwritten in place, so
// that a full disk can store them, and one after the other, so that a power loss leaves at least one intact. Only one
// thread at a time may use an object.
class JournalFile {
 public:
  static Result<void> create(int folder, const JournalHeader& header);
  // Loads the newest intact copy. `access` is O_RDONLY or O_RDWR. Fails with EBADMSG if both copies are damaged, and
  // with EPROTONOSUPPORT if a newer release has written the file.
  static Result<std::unique_ptr<JournalFile>> open(int folder, int access);

  const JournalHeader& header() const { return header_; }
  // Replaces the header durably. After a power loss during the call, the file has either the old or the new header.
  Result<void> store(JournalHeader header);

 private:
  explicit JournalFile(unique_fd file) : file_(std::move(file)) {}

  const unique_fd file_;
  JournalHeader header_;
  uint64_t sequence_ = 0;     // The sequence number of the last write.
  uint64_t synced_copy_ = 0;  // The copy (0 or 1) that was synced last. The next write goes to the other one first.
};

}  // namespace voldfs::replica
