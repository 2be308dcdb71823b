#pragma once

#include "brick/base/range_set.h"
#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/heal_host.h"
#include "brick/replica/heal/patch_pipeline.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Decides what a heal does about inodes that are damaged at the primary: it marks them, and tells the target to leave
// its copies alone (docs/design/damage.md). One thread.
class SourceDamage {
 public:
  enum class Copying : uint8_t { kAsUsual, kUnverified, kSkipped };

  // Without kLinkRepair, damage ends the heal.
  SourceDamage(const Tree& tree, Quarantine& quarantine, HealHost& host, HealChannel& channel, PatchPipeline& pipeline,
               uint64_t link_features)
      : tree_(tree),
        quarantine_(quarantine),
        host_(host),
        channel_(channel),
        pipeline_(pipeline),
        may_skip_((link_features & kLinkRepair) != 0),
        may_report_out_of_band_((link_features & kLinkOutOfBand) != 0) {}

  // The primary's log names the region, or the target has asked for it.
  void note_changed(const Region& region);

  // The target's log names it, or one of its marks does.
  void note_of_target(const Region& region);
  static bool is_mark(const Region& region) {
    return region.kind == Region::Kind::kWhole && region.limit == key_after(region.inode);
  }

  // Call before an inode is described. It tells the target of one that is touched, and has no copy to be compared with.
  Result<Copying> verify_before_use(const InodeKey& key, int fd);
  // Call before the index is taken as proof that updates have removed inodes.
  Result<void> check_index();

  bool is_withheld(const InodeKey& key) const { return quarantine_.mark_of(key) == Mark::kWithheld; }
  bool is_marked(const InodeKey& key) const { return quarantine_.mark_of(key) != Mark::kNone; }
  bool is_skippable(Error error) const;
  // Marks the item's inode. Fails with `error` unless that is skippable, and ends the heal if the primary gives way.
  Result<void> mark(const Item& item, Error error);
  // The same, and tells the target.
  Result<void> skip(const Item& item, Error error);

  // For an inode that the primary cannot find, and was to describe.
  Result<void> handle_absent(const InodeKey& key);
  // For one that the target has left without a name.
  Result<void> handle_absent_nameless(const InodeKey& key);
  // Call after a round. Forgets the lost inodes that the target lacks too. False: there were too many to remember.
  Result<bool> find_lost();
  // Call after a frozen round, which has removed the names of all inodes whose removal a crash has cut. The rest is
  // damage.
  Result<void> skip_lost();

 private:
  Result<void> send_skipped(const InodeKey& key);

  const Tree& tree_;
  Quarantine& quarantine_;
  HealHost& host_;
  HealChannel& channel_;
  PatchPipeline& pipeline_;
  const bool may_skip_, may_report_out_of_band_;
  RangeSet<InodeKey> changed_;              // beyond kLostInodesMax ranges, they are widened
  bool may_have_crashed_ = false;           // since the position that both have in common
  bool has_out_of_band_directory_ = false;  // so a crash is not the only explanation of a lost inode
  std::set<InodeKey> marked_at_target_;     // at most kLostInodesMax
  std::set<InodeKey> lost_;                 // at most kLostInodesMax
};

}  // namespace voldfs::replica
