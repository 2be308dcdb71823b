#pragma once

#include <vector>

#include "brick/base/result.h"
#include "brick/replica/heal/patch.h"
#include "brick/replica/heal/work_list.h"
#include "brick/replica/log/journal.h"
#include "brick/replica/tree/digest_table.h"

namespace voldfs::replica {

// Logs the target's changes like those of updates, so that an interrupted heal hides no difference. One thread.
class HealRecorder {
 public:
  // `source`: the primary's voter id.
  HealRecorder(Journal& journal, DigestTable& digests, const Id& source, size_t work_max)
      : journal_(journal), digests_(digests), origin_(DigestTable::origin_of(source)), needed_(work_max) {}

  // If a change for this batch needs a sync of the dirty-region log, that sync covers the whole batch.
  void expect(const PatchBatch& batch);
  // Call before the item changes. Its inode then counts as a copy of the source's.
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
  DigestTable& digests_;
  const uint64_t origin_;
  InodeKey last_copied_;
  std::vector<Item> expected_;
  WorkList needed_;
};

}  // namespace voldfs::replica
