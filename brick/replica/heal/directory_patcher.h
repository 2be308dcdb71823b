#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "brick/replica/heal/name_changer.h"
#include "brick/replica/heal/staging.h"

namespace voldfs::replica {

// Makes the directory entries of a heal's target (the replica that is being brought up to date) equal to the primary's.
//
// The primary describes an entry by its name and the inode's key, which identifies the inode on all replicas. If the
// target already has that inode, under another name or in the Staging folder, the inode is linked or moved into place,
// so a rename copies no data. Otherwise an empty inode is created, and its content is requested from the primary
// through HealRecorder. An inode that is in the way goes to Staging.
//
// PatchApplier owns one DirectoryPatcher for the whole heal. It calls apply() for each step about a directory, and
// afterward restores the directory's attributes. Only the heal's thread uses the object.
class DirectoryPatcher {
 public:
  DirectoryPatcher(Tree& tree, HealRecorder& recorder, QuarantineWriter& quarantine_writer, Staging& staging);

  // Applies a step of the kind kEntry, kDamagedEntry, kListingBegin or kListingEnd to the directory with the key `key`,
  // which is open as `dir`. kListingEnd removes the names of that part of the directory which the listing did not
  // mention. It fails with EBADMSG if no listing of this directory has started.
  Result<void> apply(const InodeKey& key, int dir, const PatchStep& step);
  // Returns the name at which the last apply() failed. It is empty if the failure was at the directory itself.
  const std::string& failed_name() const { return failed_name_; }
  // Opens an inode that has a name, like open_linked(), but refuses an inode that somebody has moved out of the brick,
  // because a heal must never change such an inode. The inode is removed from the index (the table from keys to local
  // inodes) and the call fails with ESTALE, so that a new one is created. `is_suspect` means that the directory which
  // gets the name is marked as damaged. A file then also counts as moved out if it has several links or no known path.
  Result<LinkedInode> open_in_tree(const InodeKey& key, bool is_suspect = false);
  // Returns true if this heal has given up the inode in that way. Other names in the tree may still lead to the old
  // inode.
  bool has_recreated(const InodeKey& key) const { return recreated_.contains(key); }

 private:
  // Removes a moved-out inode from the index, and adds it to recreated_.
  Result<void> abandon(const InodeKey& key);
  // Makes `name` lead to `wanted`, or removes the name if `wanted` is empty. `is_intact` means that the primary can
  // supply the inode.
  Result<void> set_entry(const InodeKey& key, int dir, const char* name, const InodeIdentity& wanted,
                         bool is_intact = true);
  Result<void> set_damaged_entry(const InodeKey& key, int dir, const char* name, const InodeIdentity& wanted);
  // If `error` indicates damage, marks the directory as needing fsck, so that the heal can continue. Otherwise returns
  // `error`. `wanted` is the inode that the name should lead to, if there is one.
  Result<void> leave_to_fsck(Error error, const InodeKey& key, const std::string& name, const InodeKey& wanted);
  Result<void> remove_unlisted(const InodeKey& key, int dir, ListingPart part);
  // Moves, links or creates the inode `wanted` under a name that is free.
  Result<void> place(const InodeKey& key, int dir, const char* name, const InodeIdentity& wanted, bool is_suspect);
  Result<void> move_directory(const InodeKey& key, int inode, int dir, const char* name);
  uint64_t fingerprint(std::string_view name) const;

  // The current place of a directory that has to be moved.
  struct Origin {
    unique_fd parent;
    std::string name;
  };
  // Finds the directory's current place, and logs and requests what the move will change there.
  Result<Origin> prepare_move(const InodeKey& key, int dir);

  Tree& tree_;
  HealRecorder& recorder_;
  QuarantineWriter& quarantine_writer_;
  Staging& staging_;
  NameChanger names_;
  const uint64_t seed_;  // The random seed of fingerprint().
  // This set has at most kReportEntriesMax keys. For any further inodes, the next sweep (the background comparison of
  // the replicas) finds the other names.
  std::set<InodeKey> recreated_;
  InodeKey listed_dir_;           // The directory whose listing is in progress. A listing may span several batches.
  std::vector<uint64_t> listed_;  // The fingerprints of the names in that listing so far.
  std::string failed_name_;
};

}  // namespace voldfs::replica
