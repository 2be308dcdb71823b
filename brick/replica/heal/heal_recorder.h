#pragma once

#include <vector>

#include "brick/base/result.h"
#include "brick/replica/heal/patch.h"
#include "brick/replica/heal/work_list.h"
#include "brick/replica/log/journal.h"

namespace voldfs::replica {

// Logs the target's changes like those of updates, so that an interrupted heal hides no difference. One thread.
class HealRecorder {
 public:
  HealRecorder(Journal& journal, size_t work_max) : journal_(journal), needed_(work_max) {}

  // If a change for this batch needs a sync of the dirty-region log, that sync covers the whole batch.
  void expect(const PatchBatch& batch);
  // Call before the item changes.
  Result<void> will_change(const Item& item);
  // Call before a change that leaves the item unlike the primary's. It is added to needed().
  Result<void> will_need(const Item& item);
  // The same two for a ctime, which is not worth a sync. It moves when the inode gains or loses a name.
  void will_change_ctime(const InodeKey& inode);
  void will_need_ctime(const InodeKey& inode);
  // What the primary has yet to describe, although its own list may not have it.
  WorkList& needed() { return needed_; }

 private:
  Journal& journal_;
  std::vector<Item> expected_;
  WorkList needed_;
};

}  // namespace voldfs::replica
