#pragma once

#include <string>

#include "brick/store/tables/directories.h"
#include "brick/store/tables/linked_labels.h"

namespace voldfs::store {

class Store;

// Keeps one rule: an inode has the label of its directory, unless a quota is set on the inode itself. A file with
// several names has that of one of their directories. These functions do nothing while quotas are off. Those without
// a result follow a change that cannot be undone, and leave their failures to a recount.

// A new inode in `dir`, from before it is made until it is counted. One thread.
class NewInode {
 public:
  NewInode(Store& store, const Directory& dir);

  Result<void> admit(const wire::QuotaUsage& usage = wire::QuotaUsage::of_file(0));  // EDQUOT
  // Gives a file its id, from which on it counts, and its label. `at` and `name` are as for CountedInode.
  Result<void> identify(int at, const char* name, const Id& id);

 private:
  QuotaLedger& ledger_;
  const Directory& dir_;
  QuotaReservation room_;
};

// Call one of these three under the name's lock. The first is for what a walk, an adoption or a mover brings.
void label_entry(Store& store, const Directory& dir, const std::string& name, const QuotaScan* scan = nullptr);
void label_link(Store& store, const Directory& dir, const std::string& name);
// `from`: the directory of the former name; null: it was parked.
void label_renamed(Store& store, const Directory* from, const Directory& dir, const std::string& name);

// Call when a directory has come to the brick, or has another parent. If its label changes, its entries are scanned.
// `is_new`: nobody has seen it yet.
void label_directory(Store& store, const Id& id, bool is_new = false);

// Call before a file that no name leads to is parked. It counts again when it gets a name.
void label_orphan(Store& store, int dir, const std::string& name);

// The directory's quota by its ancestors, so also before it is labelled. kDirAbsent.
Result<uint32_t> quota_of_directory(Store& store, const Id& id);

}  // namespace voldfs::store
