#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/tree/tree.h"
#include "brick/replica/tree/update_sink.h"

namespace voldfs::replica {

class DescriptorCache;
class SecondaryReserve;

// The reason for refusing an update that does not fit this replica's copy: a name is already taken, a directory is not
// empty, an inode has an unexpected size, owner or mode, or the source of a copy contains different bytes. The damaged
// copy may be this one or the primary's, so the primary decides by a vote (docs/design/damage.md, "A refused update").
struct Conflict {
  InodeKey obstacle{};  // The inode that occupies the name, if there is one.
};

// Applies the primary's updates to the tree (the replicated files) of a secondary. An update describes one change that
// the primary has made to its disk, together with the resulting attributes of the inodes (see update_codec.h).
//
// The applier first checks that the update fits the local copy, so that damage on the primary's disk does not spread.
// It then makes the same system call as root, sets the owner, mode and mtime that the primary got, and records the new
// ctimes.
//
// The Follower creates an applier when it starts to receive the primary's stream, and calls apply() for each update in
// order. The class is not thread-safe. It keeps recently used inodes open, so destroy it before anything else, such as
// a heal, changes the tree.
class UpdateApplier {
 public:
  // `tree` must outlive this object.
  explicit UpdateApplier(Tree& tree);
  ~UpdateApplier();
  UpdateApplier(const UpdateApplier&) = delete;
  UpdateApplier& operator=(const UpdateApplier&) = delete;

  // Applies one encoded update, which need not be aligned. `ctimes` are the primary's ctimes of the affected inodes.
  // Returns nullopt on success. If it returns a Conflict, nothing has changed. After an error, the update may be partly
  // applied, and what it affects has to be healed (copied from the primary). These errors have a special meaning:
  //
  //   EBADMSG          The update is malformed.
  //   ESTALE, ENOENT   An inode or a name that the update changes is missing from this copy.
  //   EUCLEAN          The outcome differs from the primary's.
  //   EREMOTE          A primary of release 0.4.0 has adopted files that it found in its brick, and only a heal can
  //                    copy them. Nothing has changed.
  Result<std::optional<Conflict>> apply(std::span<const std::byte> update, std::span<const InodeCtime> ctimes = {});

 private:
  Tree& tree_;
  const std::unique_ptr<DescriptorCache> descriptors_;
  const std::unique_ptr<SecondaryReserve> reserve_;
  std::vector<std::byte> copied_;  // The buffer for the source bytes of a kCopy update.
};

// Runs fdatasync(), fsync() or syncfs() on a secondary, according to `scope`. It succeeds if the inode no longer
// exists. Any thread may call it, so that a slow sync does not delay the updates that follow.
Result<void> sync_inode(Tree& tree, InodeKey inode, SyncScope scope);

}  // namespace voldfs::replica
