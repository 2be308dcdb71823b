#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "brick/replica/heal/heal_recorder.h"
#include "brick/replica/heal/name_changer.h"
#include "brick/replica/heal/quarantine_writer.h"

namespace voldfs::replica {

// `.voldfs/replica/staging/`: the target's inodes that have lost their last name. They wait there under their keys,
// until they get another name or the primary is known to lack them. So a rename copies nothing. One thread.
class Staging {
 public:
  Staging(Tree& tree, HealRecorder& recorder, QuarantineWriter& quarantine_writer)
      : tree_(tree), recorder_(recorder), quarantine_writer_(quarantine_writer), names_(tree, recorder) {}
  Result<void> open();

  // Removes an entry, which the caller has logged. An inode without a key does not wait.
  Result<void> put(const InodeKey& dir_key, int dir, const char* name, const InodeKey& key);
  // As put(), but it keeps the inode or fails.
  Result<void> move_in(int inode, int dir, const char* name, const InodeKey& key);
  // Moves the inode to an entry. False: it is not here.
  Result<bool> take(const InodeKey& key, int inode, int dir, const char* name);
  // Call when a directory has got a name. It may have been here.
  Result<void> release(const InodeKey& key);
  // Deletes the inode if it is here, or gives it to the salvage. A directory's entries are staged in turn. `is_lost`:
  // no update has removed it at the primary.
  Result<void> discard(const InodeKey& key, bool is_lost);
  // At the end of a heal: the primary has the inodes that are still here, and no name for them.
  Result<void> empty();
  // The primary has lost the inode by damage. If it is here, it gets its name back, or else becomes a disputed copy.
  Result<void> preserve(const InodeKey& key);

  // Both give at most kReportEntriesMax keys. list() also deletes what has no key.
  std::vector<InodeKey> take_recent() { return std::exchange(recent_, {}); }
  Result<std::vector<InodeKey>> list();

 private:
  Result<void> open_folder();
  Result<void> replace_if_large();  // requires that it is empty
  Result<void> put(const LostName& lost, int dir, const char* name, const InodeKey& key);
  Result<void> move_in(int inode, int dir, const char* name, const InodeKey& key, const std::string& staged);
  Result<bool> give_name_back(const InodeKey& key, const LostName& lost);
  Result<void> remove_staged(const std::string& staged, const InodeKey& key, bool is_lost);
  Result<void> remove(const LostName& lost, int dir, const char* name, const InodeKey& key);
  Result<void> put_entries(const LostName& lost, int dir, const InodeKey& key);

  Tree& tree_;
  HealRecorder& recorder_;
  QuarantineWriter& quarantine_writer_;
  NameChanger names_;
  unique_fd folder_;
  std::vector<InodeKey> recent_;
  std::map<std::string, LostName> lost_names_;  // by staged name; at most kLostNamesMax, the rest is recalled
};

}  // namespace voldfs::replica
