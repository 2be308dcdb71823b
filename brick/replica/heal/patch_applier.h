#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "brick/replica/heal/directory_patcher.h"
#include "brick/replica/heal/file_patcher.h"
#include "brick/replica/tree/secondary_reserve.h"

namespace voldfs::replica {

// Applies the primary's patches to the tree (the copy of the files) of a heal's target, which is the replica that is
// being brought up to date. A patch describes one of the primary's inodes. The class also tracks the needed regions,
// which are the names, attributes and byte ranges that the primary still has to send.
//
// serve_heal() creates one PatchApplier for each heal, and calls open() before the first change. It then calls one
// method for each message from the primary. In each round (one pass over what has changed), these are apply() for each
// batch of patches, and then collect(), retry() and possibly find_lost(). At the end it calls finish() and
// close_repaired_entries(). The class delegates directory entries to DirectoryPatcher and data to FilePatcher, and sets
// the attributes itself.
//
// Inodes arrive in the order of their keys (their ids on all replicas), so one may be described before the target has a
// name for it. Such a patch is ignored. When the name arrives, the target creates an empty inode, and adds the inode to
// the needed regions, so that the primary describes it again. A change that does not fit on the disk is postponed,
// because later removals may free space. Only the heal's thread uses the object.
class PatchApplier {
 public:
  // `source` is the primary's voter id, which identifies it among the replicas. `work_max` is the capacity of the lists
  // of needed, postponed and logged changes, counted in inodes, names and byte ranges.
  PatchApplier(Tree& tree, Journal& journal, Quarantine& quarantine, const Id& source, size_t work_max);
  Result<void> open() {
    return quarantine_writer_.open().and_then([&] { return staging_.open(); });
  }

  void set_may_be_provisional(bool may_be) { recorder_.set_may_be_provisional(may_be); }

  // Applies a batch. The report contains the hashes of the data blocks that the primary wants to compare. If the list
  // of needed regions is half full, some of them are moved into the report too.
  Result<HealReport> apply(const PatchBatch& batch);
  // Moves up to about kReportEntriesMax needed regions into a report, and adds the inodes for which the target has no
  // name.
  Result<HealReport> collect();
  // Adds the postponed changes to the needed regions, so that the primary sends them again. The report's `has_more` is
  // true if there were any. In that case, until the next call, changes may use the disk space that the replica has
  // reserved, and a change that still does not fit fails.
  HealReport retry();
  // `keys` are inodes that have disappeared on the primary although no update has completely removed them. Reports, in
  // the field `nameless`, those that have a name on the target or are unreadable there.
  Result<HealReport> find_lost(std::span<const InodeKey> keys);
  // Empties the staging folder, in which inodes without a name wait (see Staging), at the end of the heal. Fails with
  // EPROTO if anything is still needed or postponed.
  Result<void> finish();
  // Closes the quarantine entries of the repaired inodes, which removes their damage marks and keeps any saved content.
  // Call it after finish() and after replying, because it writes a file for each entry, and the primary must not wait
  // for that.
  Result<void> close_repaired_entries() { return quarantine_writer_.finish(); }

  // Returns the first inode for which a change is postponed, or kEndOfKeys if there is none.
  InodeKey first_postponed() const { return postponed_.first_key(); }
  // After an error, returns the path at which it happened.
  std::string failed_path() const;
  // If the quarantine had no space to save a damaged file before its repair, returns the file's path, for the heal's
  // error message.
  const std::optional<std::string>& path_without_space() const { return quarantine_writer_.path_without_space(); }

 private:
  Result<void> apply(const Patch& patch, HealReport& report);
  Result<void> skip(const InodeKey& key, bool has_changed);
  void mark_done(const Patch& patch, uint64_t present_size);
  Result<void> patch_file(const Patch& patch, int fd, FilePatcher& file, HealReport& report);
  Result<void> patch_directory(const Patch& patch, int dir);
  // `is_logged` means that the file's data has changed, so that the log already lists the inode.
  Result<void> patch_attributes(const Patch& patch, const LinkedInode& inode, bool is_logged);
  Result<void> patch_ctime(int fd, const InodeCtime& wanted);
  // Runs `change`. If it fails for lack of space or with EMLINK, the item is postponed, and the call succeeds.
  Result<void> change_or_postpone(const Item& item, const SecondaryReserve::Change& change);

  Tree& tree_;
  const Journal& journal_;
  Quarantine& quarantine_;
  SecondaryReserve reserve_;
  HealRecorder recorder_;
  QuarantineWriter quarantine_writer_;
  Staging staging_;
  DirectoryPatcher directories_;
  std::vector<std::byte> buffer_;
  std::set<InodeKey> unknown_;  // Inodes that were described before any of their names, up to kReportEntriesMax.

  WorkList postponed_;
  bool is_retrying_ = false;
  Item failed_;  // The inode and name for failed_path().
};

}  // namespace voldfs::replica
