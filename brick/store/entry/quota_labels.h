#pragma once

#include <string>

#include "brick/store/tables/directories.h"
#include "brick/store/tables/linked_labels.h"

namespace voldfs::store {

class Store;

// An inode's label is the number of the innermost quota that contains it. The code in this file maintains one rule: an
// inode has the label of its parent directory, unless a quota is set on the inode itself. A file with hard links has
// the label of one of its parent directories.
//
// No labels are written while quotas are disabled. The functions that return void are called for changes that cannot
// be undone, so they leave any failure to be corrected by a recount.

// Reserves quota for a new inode in `dir`, and holds the reservation until the inode is counted. Call admit(), create
// the inode, and then call identify() if it is a file. Not thread-safe.
class NewInode {
 public:
  NewInode(Store& store, const Directory& dir);

  // Reserves `usage`. Fails with EDQUOT if a limit does not allow it.
  Result<void> admit(const wire::QuotaUsage& usage = wire::QuotaUsage::of_file(0));
  // Stores the file's id and label. A file counts toward quotas as soon as it has an id. `at` and `name` have the same
  // meaning as for CountedInode.
  Result<void> identify(int at, const char* name, const Id& id);

 private:
  QuotaLedger& ledger_;
  const Directory& dir_;
  QuotaReservation room_;
};

// The next three functions label the inode that `name` in `dir` refers to. REQUIRES: the lock of that name is held.
//
// Call label_entry() for an entry that a walk has found, that was adopted, or that a rebalance has moved here.
void label_entry(Store& store, const Directory& dir, const std::string& name, const QuotaScan* scan = nullptr);
// Call label_link() after creating a hard link.
void label_link(Store& store, const Directory& dir, const std::string& name);
// Call label_renamed() after a rename. `from` is the previous parent directory, or null if the file was parked.
void label_renamed(Store& store, const Directory* from, const Directory& dir, const std::string& name);

// Call this when a directory has been added to the brick or has a new parent. If its label changes, a scan is queued to
// relabel its entries. Set `is_new` for a directory that no client has seen yet, which does not need a scan.
void label_directory(Store& store, const Id& id, bool is_new = false);

// Call this before parking an orphan, which is a file without a name in the volume. The file then counts toward no
// quota until it gets a name again.
void label_orphan(Store& store, int dir, const std::string& name);

// Returns the innermost quota of a directory. The result comes from the directory's ancestors, so it is correct even
// before the directory has been labeled. Fails with kDirAbsent if this brick has no copy of the directory.
Result<uint32_t> quota_of_directory(Store& store, const Id& id);

}  // namespace voldfs::store
