#pragma once

#include "tools/check/scan.h"

namespace voldfs::check {

// Checks the rules of disk-format.md that concern one brick alone: identity, ids, records, stubs, marks, index, what is left
// in `.voldfs`.
Findings check_brick(const BrickScan& scan);

// Whether role and record agree on the backup. A handover may leave the role to a brick that is not the backup.
// REQUIRES: the directory has a record.
bool has_fitting_backup_role(const BrickScan& scan, const ScannedDirectory& directory);

// What the index says of each directory, and what it should say; used by repair too.
struct IndexEntry {
  Id id;
  std::string target;    // of the symbolic link; empty: there is none
  std::string expected;  // empty: the directory is gone, the entry is left over
};
std::vector<IndexEntry> compare_index(const BrickScan& scan);
// A primary rebuilds an index that lacks the root. Only it can, because only it gives keys to directories.
bool awaits_index_rebuild(const BrickScan& scan);

}  // namespace voldfs::check
