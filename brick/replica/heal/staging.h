#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "brick/replica/heal/heal_recorder.h"
#include "brick/replica/heal/name_changer.h"
#include "brick/replica/heal/quarantine_writer.h"

namespace voldfs::replica {

// The folder `.voldfs/replica/staging` of a heal's target, which is the replica that is being made equal to the
// primary. The folder contains the inodes from which the heal has removed the last name.
//
// When the target removes a name, it does not know yet whether the file was deleted or only renamed on the primary. So
// the inode waits here, named after its key (its id on all replicas). If another name for the key arrives, the inode is
// moved there, and the rename has copied no data. If the primary reports that it does not have the key, the inode is
// deleted, or saved by the QuarantineWriter.
//
// PatchApplier owns the object. It calls open() at the start of the heal, reports the staged keys to the primary, and
// calls empty() at the end. DirectoryPatcher moves inodes in and out. Inodes that an interrupted heal has left here are
// handled by the next heal. Only the heal's thread uses the object.
class Staging {
 public:
  Staging(Tree& tree, HealRecorder& recorder, QuarantineWriter& quarantine_writer)
      : tree_(tree), recorder_(recorder), quarantine_writer_(quarantine_writer), names_(tree, recorder) {}
  Result<void> open();

  // Removes the entry `name`, which leads to the inode `key`, from the directory `dir`. The caller must have logged the
  // change. If it is the last name, the inode is staged. A file without a key is not staged, and neither is an inode
  // for whose new name there is no space. These are deleted or quarantined at once.
  Result<void> put(const InodeKey& dir_key, int dir, const char* name, const InodeKey& key);
  // Moves the inode into the staging folder. Unlike put(), it never deletes the inode, and fails instead.
  Result<void> move_in(int inode, int dir, const char* name, const InodeKey& key);
  // Moves a staged inode to the entry `name` of the directory `dir`. Returns false if the inode is not staged.
  Result<bool> take(const InodeKey& key, int inode, int dir, const char* name);
  // Forgets why the inode was staged. Call it after moving a directory to a new name, because the directory may have
  // been in the staging folder.
  Result<void> release(const InodeKey& key);
  // Deletes the inode if it is staged, unless the QuarantineWriter saves it. The entries of a directory are staged in
  // turn. `is_lost` means that no update has removed the inode on the primary.
  Result<void> discard(const InodeKey& key, bool is_lost);
  // Empties the folder at the end of a heal. The inodes that are still here exist on the primary, but have no name
  // there. They are discarded if an update has removed their name, and preserved otherwise.
  Result<void> empty();
  // Call this if the primary has lost the inode through damage. If the inode is staged, it gets its old name back. If
  // that is impossible, it goes into the quarantine as a disputed copy, which stays until the administrator discards
  // it.
  Result<void> preserve(const InodeKey& key);

  // Returns the keys that were staged since the last call of this method or of list(), at most kReportEntriesMax.
  std::vector<InodeKey> take_recent() { return std::exchange(recent_, {}); }
  // Returns the keys of the staged inodes, at most kReportEntriesMax. It also deletes or quarantines everything in the
  // folder that has no key.
  Result<std::vector<InodeKey>> list();

 private:
  Result<void> open_folder();
  Result<void> replace_if_large();  // REQUIRES: the folder is empty.
  Result<void> put(const LostName& lost, int dir, const char* name, const InodeKey& key);
  Result<void> move_in(int inode, int dir, const char* name, const InodeKey& key, const std::string& staged);
  // Moves a staged inode back to its former name. Returns false if that directory is gone or the name is taken.
  Result<bool> give_name_back(const InodeKey& key, const LostName& lost);
  Result<void> remove_staged(const std::string& staged, const InodeKey& key, bool is_lost);
  // Removes a name permanently, unless the QuarantineWriter takes the inode.
  Result<void> remove(const LostName& lost, int dir, const char* name, const InodeKey& key);
  // Calls put() for each entry of a directory that is being removed.
  Result<void> put_entries(const LostName& lost, int dir, const InodeKey& key);

  Tree& tree_;
  HealRecorder& recorder_;
  QuarantineWriter& quarantine_writer_;
  NameChanger names_;
  unique_fd folder_;
  std::vector<InodeKey> recent_;
  // This maps the names in the folder to the names that the inodes have lost. It has at most kLostNamesMax elements.
  // For other inodes, QuarantineWriter::find_lost_name() is used.
  std::map<std::string, LostName> lost_names_;
};

}  // namespace voldfs::replica
