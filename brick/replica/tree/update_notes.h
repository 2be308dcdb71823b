#pragma once

#include <list>
#include <span>

#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/descriptor_cache.h"

namespace voldfs::replica {

// Keeps the CtimeTable of a secondary up to date during one update from the primary. A replica stores a note of each
// inode's ctime after each of its own changes. Without the note, the update would look like an out-of-band change by
// another program.
//
// UpdateApplier creates one object for each update. It calls begin() or begin_new() for every inode whose ctime may
// move, applies the update, and calls finish(). If the update fails halfway, the destructor writes the notes. The
// object looks descriptors up again each time it needs them, because the cache may have replaced them. It is not
// thread-safe.
class UpdateNotes {
 public:
  UpdateNotes(Tree& tree, DescriptorCache& descriptors) : tree_(tree), descriptors_(descriptors) {}
  ~UpdateNotes();
  UpdateNotes(const UpdateNotes&) = delete;
  UpdateNotes& operator=(const UpdateNotes&) = delete;

  // Registers an existing inode before the update. An inode that cannot be opened is skipped, because an update that
  // needs it will get the error itself.
  void begin(const InodeKey& key);
  // Registers the key of an inode that the update will create.
  void begin_new(const InodeKey& key);

  // Marks `to` as entirely unverified (UnverifiedLevel::kAll) if `from` had that level before the update. Such an inode
  // is compared with its other copies before it is used. Call it when the update has created `to` in the directory
  // `from` or has moved it out of `from`, because the content of an unverified directory cannot be trusted.
  Result<void> propagate_unverified_level(const InodeKey& from, const InodeKey& to);
  // Writes the notes of all registered inodes. `ctimes` are the primary's ctimes, which are stored with them.
  Result<void> finish(std::span<const InodeCtime> ctimes);

 private:
  const CtimeTable::Change* find(const InodeKey& key) const;

  Tree& tree_;
  DescriptorCache& descriptors_;
  std::list<CtimeTable::Change> changes_;
};

}  // namespace voldfs::replica
