#pragma once

#include "brick/base/range_set.h"
#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/heal_host.h"
#include "brick/replica/heal/patch_pipeline.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Decides what a heal does about inodes that are damaged on its source, the primary. A heal makes another replica, the
// target, equal to the primary, and must not spread the primary's damage in doing so (see docs/design/damage.md). The
// class handles three cases:
//
//   - An unreadable inode is marked as damaged in the primary's quarantine. Then the primary either hands its role
//     over to a replica that can read the inode, or skips it, which tells the target to keep its own copy.
//   - A lost inode is still in the primary's index, but cannot be opened. That is either damage or a removal that a
//     crash interrupted. It counts as damage if the target still has a name for it at the end of the heal.
//   - An inode that was modified out of band (by another program, directly in the brick) is first compared with
//     other replicas, if there are any.
//
// heal() creates one SourceDamage, tells it what the change logs list, and calls find_lost() and skip_lost() at the end
// of rounds. PatchMaker calls the other methods while it reads inodes. Only the heal's thread uses the object.
class SourceDamage {
 public:
  // Tells how to treat an inode. kAsUsual means to copy it. kUnverified means to copy it although it was modified out
  // of band and could not be compared. kSkipped means not to copy it.
  enum class Copying : uint8_t { kAsUsual, kUnverified, kSkipped };

  // If `link_features` does not include kLinkRepair, the target cannot skip inodes, and damage makes the heal fail.
  SourceDamage(const Tree& tree, Quarantine& quarantine, HealHost& host, HealChannel& channel, PatchPipeline& pipeline,
               uint64_t link_features)
      : tree_(tree),
        quarantine_(quarantine),
        host_(host),
        channel_(channel),
        pipeline_(pipeline),
        may_skip_((link_features & kLinkRepair) != 0),
        may_report_out_of_band_((link_features & kLinkOutOfBand) != 0) {}

  // Notes that the primary's log lists the region, or that the target has asked for it. The target's copy of these
  // inodes may be outdated.
  void note_changed(const Region& region);

  // Notes a region that the target has reported at the start, from its change log or from its damage marks.
  void note_of_target(const Region& region);
  // Returns true if the region has the form in which the target reports an inode that it has marked as damaged.
  static bool is_mark(const Region& region) {
    return region.kind == Region::Kind::kWhole && region.limit == key_after(region.inode);
  }

  // Call this before an inode is described. If the inode was modified out of band and could not be verified, the method
  // tells the target so, or tells it that the inode is skipped. It aborts the heal if the inode is needed but must not
  // be used.
  Result<Copying> verify_before_use(const InodeKey& key, int fd);
  // Call this before an inode's absence from the index is taken as proof that an update has removed it. It aborts the
  // heal if the replica's own metadata files, such as the index, were removed or replaced.
  Result<void> check_index();

  // Returns true if the primary's copy of the inode is marked so that it may be neither served nor copied.
  bool is_withheld(const InodeKey& key) const { return quarantine_.mark_of(key) == Mark::kWithheld; }
  bool is_marked(const InodeKey& key) const { return quarantine_.mark_of(key) != Mark::kNone; }
  // Returns true if `error` indicates damage, and the target is able to skip an inode.
  bool is_skippable(Error error) const;
  // Marks the item's inode as damaged. Fails with `error` unless that is skippable. Aborts the heal if the primary
  // hands its role over because of the damage.
  Result<void> mark(const Item& item, Error error);
  // Works like mark(), and then tells the target to keep its own copy of the inode.
  Result<void> skip(const Item& item, Error error);

  // Handles an inode that the primary should describe but cannot find. If it is lost, it is remembered for find_lost().
  Result<void> handle_absent(const InodeKey& key);
  // Handles an inode that has no name on the target, and that the primary cannot find. It tells the target whether to
  // delete the inode or to keep it.
  Result<void> handle_absent_nameless(const InodeKey& key);
  // Call this after each round. It asks the target about the lost inodes, and forgets those that the target does not
  // have either. Returns false if there were too many to remember, in which case the caller compares all directories.
  Result<bool> find_lost();
  // Call this after a round during which updates were frozen. That round has removed the names of all inodes whose
  // removal a crash interrupted. So the remaining lost inodes are damage, and they are marked and skipped.
  Result<void> skip_lost();

 private:
  Result<void> send_skipped(const InodeKey& key);

  const Tree& tree_;
  Quarantine& quarantine_;
  HealHost& host_;
  HealChannel& channel_;
  PatchPipeline& pipeline_;
  const bool may_skip_, may_report_out_of_band_;
  RangeSet<InodeKey> changed_;     // See note_changed(). Beyond kLostInodesMax ranges, new keys widen an existing one.
  bool may_have_crashed_ = false;  // The primary may have crashed since the last position that both replicas share.
  bool has_out_of_band_directory_ = false;  // If this is set, a crash is not the only possible cause of a lost inode.
  std::set<InodeKey> marked_at_target_;     // The inodes that the target has marked, up to kLostInodesMax.
  std::set<InodeKey> lost_;                 // The lost inodes that the target may have, up to kLostInodesMax.
};

}  // namespace voldfs::replica
