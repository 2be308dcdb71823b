#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "brick/replica/heal/directory_patcher.h"
#include "brick/replica/heal/file_patcher.h"
#include "brick/replica/tree/secondary_reserve.h"

namespace voldfs::replica {

// Makes the target's tree as the primary describes it, and keeps track of what it has yet to hear. One thread.
class PatchApplier {
 public:
  PatchApplier(Tree& tree, Journal& journal, Quarantine& quarantine, const Id& source, size_t work_max);
  Result<void> open() {
    return quarantine_writer_.open().and_then([&] { return staging_.open(); });
  }

  // One for each of the primary's requests.
  Result<HealReport> apply(const PatchBatch& batch);
  Result<HealReport> collect();
  HealReport retry();
  // Reports those that have a name here.
  Result<HealReport> find_lost(std::span<const InodeKey> keys);
  Result<void> finish();
  // After finish(). It writes a file for each dispute, so the primary must not wait for it.
  Result<void> close_repaired_entries() { return quarantine_writer_.finish(); }

  // The first inode for which something was postponed; kEndOfKeys: none.
  InodeKey first_postponed() const { return postponed_.first_key(); }
  // After an error: the path at which it has happened.
  std::string failed_path() const;
  const std::optional<std::string>& path_without_space() const { return quarantine_writer_.path_without_space(); }

 private:
  Result<void> apply(const Patch& patch, HealReport& report);
  Result<void> skip(const InodeKey& key, bool has_changed);
  void mark_done(const Patch& patch, uint64_t present_size);
  Result<void> patch_file(const Patch& patch, FilePatcher& file, HealReport& report);
  Result<void> patch_directory(const Patch& patch, int dir);
  Result<void> patch_attributes(const Patch& patch, const LinkedInode& inode, bool is_logged);
  Result<void> patch_ctime(int fd, const InodeCtime& wanted);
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
  std::set<InodeKey> unknown_;  // described before any of their names; at most kReportEntriesMax

  WorkList postponed_;
  bool is_retrying_ = false;
  Item failed_;
};

}  // namespace voldfs::replica
