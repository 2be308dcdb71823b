#pragma once

#include <vector>

#include "brick/base/result.h"
#include "brick/replica/heal/patch.h"
#include "brick/replica/heal/work_list.h"
#include "brick/replica/log/journal.h"
#include "brick/replica/tree/digest_table.h"

namespace voldfs::replica {

// Logs the changes that a heal makes on its target (the replica that is being brought up to date), in the same Journal
// as ordinary updates. So an interrupted heal needs no recovery of its own: the next heal finds these changes in the
// log, and compares them again.
//
// The recorder also keeps the list of what the target still needs from the primary, such as the content of a file that
// it has just created empty. PatchApplier owns the recorder, and the classes that change the tree call it before each
// change. Only the heal's thread uses the object.
class HealRecorder {
 public:
  // `source` is the primary's voter id, which identifies it among the replicas. `work_max` is the capacity of needed().
  HealRecorder(Journal& journal, DigestTable& digests, const Id& source, size_t work_max)
      : journal_(journal), digests_(digests), origin_(DigestTable::origin_of(source)), needed_(work_max) {}

  // Announces a batch of patches (the primary's descriptions of its inodes) before it is applied. If one of its changes
  // requires a sync of the dirty-region log, that sync also covers the attributes and data of the whole batch.
  void expect(const PatchBatch& batch);
  // Call this before the item (a name, attributes or a byte range) changes. It may sync the dirty-region log. It also
  // records that the inode is a copy of the primary's, so that a later comparison does not count the two as independent
  // votes.
  Result<void> will_change(const Item& item);
  // Works like will_change(), for a change that leaves the item different from the primary's. It adds the item to
  // needed().
  Result<void> will_need(const Item& item);
  // These two methods do the same for a ctime, which moves when the inode gains or loses a name. They write only to the
  // change log, because a ctime is not worth a sync.
  void will_change_ctime(const InodeKey& inode);
  void will_need_ctime(const InodeKey& inode);
  // Says whether the primary may leave file data to a later heal (see Deferral).
  void set_may_be_provisional(bool may_be) { may_be_provisional_ = may_be; }
  // Call this before the open inode loses a name. If it is a cloned chunk of a snapshot, this replica may also have the
  // overwrite that the chunk was saved for. That range is added to needed(), so that a provisional heal does not leave
  // the overwrite without its chunk.
  Result<void> will_lose_name(int inode);
  // Returns what the primary still has to describe, even if the primary's own work list does not contain it.
  WorkList& needed() { return needed_; }

 private:
  Journal& journal_;
  DigestTable& digests_;
  const uint64_t origin_;       // The source's id, as the DigestTable stores it.
  InodeKey last_copied_;        // The inode whose origin was stored last.
  std::vector<Item> expected_;  // The items of the batch that expect() has announced.
  WorkList needed_;
  bool may_be_provisional_ = false;
};

}  // namespace voldfs::replica
