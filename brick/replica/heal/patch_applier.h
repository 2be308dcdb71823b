#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "brick/replica/heal/directory_patcher.h"
#include "brick/replica/heal/file_patcher.h"
#include "brick/replica/tree/secondary_reserve.h"

namespace voldfs::replica {

// Changes the tree (the copy of the files) of a heal's target to match the primary's descriptions, and tracks what the
// primary still has to send. The target is the replica that is being brought up to date.
//
// serve_heal() creates one PatchApplier for each heal, and calls open() before the first change. It then calls one
// method for each request of the primary: apply() for each batch, collect() and retry() near the end of each round, and
// finish() once. The class delegates entries to DirectoryPatcher and data to FilePatcher, and sets the attributes
// itself.
//
// Inodes arrive in the order of their keys (their ids on all replicas), so one may be described before the target has a
// name for it. Such a patch is ignored. When the name arrives, an empty inode is created and requested again. A change
// that does not fit on the disk is postponed, because later removals may free space. Only the heal's thread uses the
// object.
class PatchApplier {
 public:
  // `source` is the primary's voter id. `work_max` bounds the lists that the object keeps in memory.
  PatchApplier(Tree& tree, Journal& journal, Quarantine& quarantine, const Id& source, size_t work_max);
  Result<void> open() {
    return quarantine_writer_.open().and_then([&] { return staging_.open(); });
  }

  // Applies a batch. The report has the hashes that the batch asked for, and possibly some of the target's requests.
  Result<HealReport> apply(const PatchBatch& batch);
  // Reports the regions that the target still needs, and the inodes for which it has no name.
  Result<HealReport> collect();
  // Turns the postponed changes into requests. The report's `has_more` is true if there were any. Until the next call,
  // changes may then use the disk space that the replica has reserved, and are not postponed again.
  HealReport retry();
  // Reports which of these inodes, which the primary has lost, have a name here or are unreadable here.
  Result<HealReport> find_lost(std::span<const InodeKey> keys);
  // Empties the staging folder at the end of the heal. Fails with EPROTO if anything is still needed or postponed.
  Result<void> finish();
  // Closes the quarantine entries of the repaired inodes. Call it after finish() and after replying, because it writes
  // a file for each entry, and the primary must not wait for that.
  Result<void> close_repaired_entries() { return quarantine_writer_.finish(); }

  // Returns the first inode for which a change is postponed, or kEndOfKeys if there is none.
  InodeKey first_postponed() const { return postponed_.first_key(); }
  // After an error, returns the path at which it happened.
  std::string failed_path() const;
  // See QuarantineWriter::path_without_space().
  const std::optional<std::string>& path_without_space() const { return quarantine_writer_.path_without_space(); }

 private:
  Result<void> apply(const Patch& patch, HealReport& report);
  Result<void> skip(const InodeKey& key, bool has_changed);
  void mark_done(const Patch& patch, uint64_t present_size);
  Result<void> patch_file(const Patch& patch, FilePatcher& file, HealReport& report);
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
