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

// An update does not fit this copy: its name is taken, its directory is not empty, an inode has another size, owner or
// mode, or the source of a copy has other bytes. Either copy may be the damaged one.
struct Conflict {
  InodeKey obstacle{};  // the inode that is in the way, if there is one
};

// Repeats a primary's updates on the tree of a secondary. It keeps some inodes open, so destroy it before anything else
// changes the tree. One thread at a time.
class UpdateApplier {
 public:
  explicit UpdateApplier(Tree& tree);
  ~UpdateApplier();
  UpdateApplier(const UpdateApplier&) = delete;
  UpdateApplier& operator=(const UpdateApplier&) = delete;

  // `update` need not be aligned. A conflict has changed nothing. After an error the update's items have to be healed.
  // EBADMSG: it is malformed. ESTALE, ENOENT: this copy lacks what it changes. EUCLEAN: the outcome differs from the
  // primary's. EREMOTE: a primary of 0.4.0 has adopted files, which only a heal can bring; nothing has changed.
  Result<std::optional<Conflict>> apply(std::span<const std::byte> update, std::span<const InodeCtime> ctimes = {});

 private:
  Tree& tree_;
  const std::unique_ptr<DescriptorCache> descriptors_;
  const std::unique_ptr<SecondaryReserve> reserve_;
  std::vector<std::byte> copied_;
};

// Succeeds if the inode is gone. Any thread.
Result<void> sync_inode(Tree& tree, InodeKey inode, SyncScope scope);

}  // namespace voldfs::replica
