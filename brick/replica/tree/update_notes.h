#pragma once

#include <list>
#include <span>

#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/descriptor_cache.h"

namespace voldfs::replica {

// Notes the ctimes that one update moves on a secondary, also if it fails half-way. It keeps no descriptor, because
// the cache may replace them. One thread.
class UpdateNotes {
 public:
  UpdateNotes(Tree& tree, DescriptorCache& descriptors) : tree_(tree), descriptors_(descriptors) {}
  ~UpdateNotes();
  UpdateNotes(const UpdateNotes&) = delete;
  UpdateNotes& operator=(const UpdateNotes&) = delete;

  // Before the update. An inode that cannot be opened is left out: an update that needs it meets the error itself.
  void begin(const InodeKey& key);
  void begin_new(const InodeKey& key);

  // If `from` was touched, so is `to` from now on.
  Result<void> propagate_unverified_level(const InodeKey& from, const InodeKey& to);
  // `ctimes`: the primary's.
  Result<void> finish(std::span<const InodeCtime> ctimes);

 private:
  const CtimeTable::Change* find(const InodeKey& key) const;

  Tree& tree_;
  DescriptorCache& descriptors_;
  std::list<CtimeTable::Change> changes_;
};

}  // namespace voldfs::replica
