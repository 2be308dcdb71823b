#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "brick/replica/heal/name_changer.h"
#include "brick/replica/heal/staging.h"

namespace voldfs::replica {

// Applies steps about entries to the target's directories. The caller then restores their attributes. One thread.
class DirectoryPatcher {
 public:
  DirectoryPatcher(Tree& tree, HealRecorder& recorder, QuarantineWriter& quarantine_writer, Staging& staging);

  Result<void> apply(const InodeKey& key, int dir, const PatchStep& step);
  // The entry at which the last apply() has failed. Empty: the directory itself.
  const std::string& failed_name() const { return failed_name_; }
  // As open_linked(), but a heal never touches what somebody has moved out of the tree. Such an inode loses its key,
  // and the result is ESTALE, so that a new one is made. With `is_suspect`, any doubt counts as moved out.
  Result<LinkedInode> open_in_tree(const InodeKey& key, bool is_suspect = false);
  // Whether this heal has replaced the inode in that way. Other names in the tree may still lead to the old one.
  bool has_recreated(const InodeKey& key) const { return recreated_.contains(key); }

 private:
  Result<void> abandon(const InodeKey& key);
  Result<void> set_entry(const InodeKey& key, int dir, const char* name, const InodeIdentity& wanted,
                         bool is_intact = true);
  Result<void> set_damaged_entry(const InodeKey& key, int dir, const char* name, const InodeIdentity& wanted);
  // Returns `error` unless it is damage. `wanted`: what the name should lead to, if anything.
  Result<void> leave_to_fsck(Error error, const InodeKey& key, const std::string& name, const InodeKey& wanted);
  Result<void> remove_unlisted(const InodeKey& key, int dir, ListingPart part);
  Result<void> place(const InodeKey& key, int dir, const char* name, const InodeIdentity& wanted, bool is_suspect);
  Result<void> move_directory(const InodeKey& key, int inode, int dir, const char* name);
  uint64_t fingerprint(std::string_view name) const;

  // Where a directory is that has to leave its place.
  struct Origin {
    unique_fd parent;
    std::string name;
  };
  Result<Origin> prepare_move(const InodeKey& key, int dir);

  Tree& tree_;
  HealRecorder& recorder_;
  QuarantineWriter& quarantine_writer_;
  Staging& staging_;
  NameChanger names_;
  const uint64_t seed_;
  std::set<InodeKey> recreated_;  // at most kReportEntriesMax; the sweep finds the other names of the rest
  InodeKey listed_dir_;           // a listing may span batches
  std::vector<uint64_t> listed_;  // the fingerprints of its names so far
  std::string failed_name_;
};

}  // namespace voldfs::replica
