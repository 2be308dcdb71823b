#pragma once

#include <utility>
#include <vector>

#include "brick/replica/heal/heal_recorder.h"
#include "brick/replica/heal/name_changer.h"

namespace voldfs::replica {

// `.voldfs/replica/staging/`: the target's inodes that have lost their last name. They wait there under their keys,
// until they get another name or the primary is known to lack them. So a rename copies nothing. One thread.
class Staging {
 public:
  Staging(Tree& tree, HealRecorder& recorder) : tree_(tree), recorder_(recorder), names_(tree, recorder) {}
  Result<void> open();

  // Removes an entry, which the caller has logged. An inode without a key is not kept.
  Result<void> put(int dir, const char* name, const InodeKey& key);
  // As put(), but it keeps the inode or fails.
  Result<void> move_in(int inode, int dir, const char* name, const InodeKey& key);
  // Moves the inode to an entry. False: it is not here.
  Result<bool> take(const InodeKey& key, int inode, int dir, const char* name);
  // Deletes the inode if it is here. A directory's entries are staged in turn.
  Result<void> discard(const InodeKey& key);
  Result<void> discard_all();

  // Both give at most kReportEntriesMax keys. list() also deletes what has no key.
  std::vector<InodeKey> take_recent() { return std::exchange(recent_, {}); }
  Result<std::vector<InodeKey>> list();

 private:
  Result<void> open_folder();
  Result<void> replace_if_large();  // requires that it is empty
  Result<void> remove(int dir, const char* name, const InodeKey& key);
  Result<void> put_entries(int dir, const InodeKey& key);

  Tree& tree_;
  HealRecorder& recorder_;
  NameChanger names_;
  unique_fd folder_;
  std::vector<InodeKey> recent_;
};

}  // namespace voldfs::replica
