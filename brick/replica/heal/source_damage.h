#pragma once

#include "brick/base/range_set.h"
#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/heal_host.h"
#include "brick/replica/heal/patch_pipeline.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Decides what a heal does about inodes that are damaged on its source, the primary. A heal makes another replica, the
// target, equal to the primary, and must not spread the primary's damage in doing so (see docs/design/damage.md). To
// "skip" an inode means to tell the target to keep its own copy, instead of sending the primary's. The class handles
// three cases:
//
//   - An unreadable inode gets a damage mark in the primary's Quarantine, which lists the damaged inodes. Then the
//     primary either hands its role over to a replica that can read the inode, or skips the inode.
//   - An absent inode is one that the primary cannot find. Usually a client has removed it. But if it is still in the
//     index (the table that maps each key, the id of an inode on all replicas, to the local inode), it is called lost.
//     The cause is then either damage or a removal that a crash interrupted. A lost inode counts as damage if the
//     target still has a name for it at the end of the heal.
//   - An inode that was modified out of band (by another program, directly in the brick) is first compared with
//     other replicas, if there are any.
//
// A heal runs in rounds, each of which copies what has changed since the previous one. heal() creates one SourceDamage,
// tells it which regions (names, attributes, byte ranges or ranges of inodes) the change logs list, and calls
// find_lost() and skip_lost() at the end of rounds. PatchMaker, which reads the primary's inodes and describes them to
// the target, calls the other methods. Messages to the target are queued in the PatchPipeline. Only the heal's thread
// uses the object.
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
  // inodes may then be outdated. So verify_before_use() does not skip them, and if one is skipped because of damage,
  // the target is told not to serve its copy.
  void note_changed(const Region& region);

  // Notes a region that the target has reported at the start, from its change log or from its damage marks. Only the
  // marks are remembered, for verify_before_use().
  void note_of_target(const Region& region);
  // Returns true if a region from the target stands for a damage mark on the target. A mark is sent as a region that
  // covers exactly one whole inode.
  static bool is_mark(const Region& region) {
    return region.kind == Region::Kind::kWhole && region.limit == key_after(region.inode);
  }

  // Call this before the inode, which is open as `fd`, is described. If it was modified out of band, the method calls
  // HealHost::verify_before_use(), and then decides as follows:
  //
  //   - An inode that has passed the comparison is copied as usual.
  //   - Otherwise the inode is skipped if the target's copy is up to date (see note_changed()).
  //   - If the target's copy may be outdated, or the target has marked it as damaged, an inode that could not be
  //     compared is copied as kUnverified. The target is told, so that it saves what it replaces.
  //   - An inode that has failed the comparison is never copied. If it cannot be skipped, the heal is aborted.
  Result<Copying> verify_before_use(const InodeKey& key, int fd);
  // Call this before an inode's absence from the index is taken as proof that an update has removed it. It aborts the
  // heal if the replica's own metadata files, such as the index, were removed or replaced.
  Result<void> check_index();

  // Returns true if the primary's copy of the inode is marked so that it may be neither served nor copied.
  bool is_withheld(const InodeKey& key) const { return quarantine_.mark_of(key) == Mark::kWithheld; }
  // Returns true if the primary's copy of the inode has a damage mark of any kind.
  bool is_marked(const InodeKey& key) const { return quarantine_.mark_of(key) != Mark::kNone; }
  // Returns true if `error` indicates damage, and the target is able to skip an inode.
  bool is_skippable(Error error) const;
  // Marks the primary's copy of the item's inode as damaged. The item is the name, attributes or byte range whose read
  // has failed with `error`. If is_skippable() is false for `error`, the method marks nothing and fails with `error`.
  // Aborts the heal if the primary hands its role over because of the damage.
  Result<void> mark(const Item& item, Error error);
  // Works like mark(), and then skips the inode. The root and `.voldfs` cannot be skipped, so for them it fails with
  // `error`.
  Result<void> skip(const Item& item, Error error);

  // Handles an absent inode that the primary should describe. A lost inode is remembered for find_lost(). A removed one
  // requires nothing, because the target deletes it together with its last name.
  Result<void> handle_absent(const InodeKey& key);
  // Handles an absent inode that has no name on the target. The inode is skipped, so that the target keeps it, if the
  // primary has marked it as damaged, or if it is lost and either the primary has not crashed or another program has
  // modified a directory. Otherwise the target is told that the inode is gone or lost, and removes it (see
  // Staging::discard()).
  Result<void> handle_absent_nameless(const InodeKey& key);
  // Call this after each round. It asks the target which of the lost inodes it still has, and keeps only those for
  // skip_lost(). Returns true if all lost inodes were checked. Returns false if there were too many to remember, in
  // which case the caller compares all directories.
  Result<bool> find_lost();
  // Call this after a round during which updates were frozen (blocked). On the target, that round has removed the names
  // of all inodes whose removal a crash interrupted. So the remaining lost inodes are damage, and they are marked and
  // skipped.
  Result<void> skip_lost();

 private:
  Result<void> send_skipped(const InodeKey& key);

  const Tree& tree_;
  Quarantine& quarantine_;
  HealHost& host_;
  HealChannel& channel_;
  PatchPipeline& pipeline_;
  // These flags tell whether the target understands the steps kSkipped and kOutOfBand (see PatchStep).
  const bool may_skip_, may_report_out_of_band_;
  // The inodes that were passed to note_changed(). Beyond kLostInodesMax ranges, new keys widen an existing range.
  RangeSet<InodeKey> changed_;
  bool may_have_crashed_ = false;  // The primary may have crashed since the last position that both replicas share.
  // True if a directory was modified out of band and has not passed a comparison. Another program, and not a crash, may
  // then have removed a lost inode.
  bool has_out_of_band_directory_ = false;
  std::set<InodeKey> marked_at_target_;  // The inodes that the target has marked, up to kLostInodesMax.
  std::set<InodeKey> lost_;              // The lost inodes that the target may have, up to kLostInodesMax.
};

}  // namespace voldfs::replica
