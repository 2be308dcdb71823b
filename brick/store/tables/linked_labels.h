#pragma once

#include <optional>

#include "brick/store/tables/counted_inode.h"

// A file counts toward the quota that its label identifies. A file with hard links can have names in several quotas,
// but has only one label. These functions choose that label (docs/design/quotas.md#files-with-several-names).
//
// REQUIRES: `file` is locked and is not a directory.
namespace voldfs::store {

// Describes how a request has added, moved or removed one name of a file.
struct NameChange {
  // The quotas of the old and the new parent directory. `from` is empty for a link, and `to` is empty for an unlink.
  std::optional<uint32_t> from, to;
};
// Updates the file's label after `change`. So that its link count includes the changed name, `file` must have been
// locked after a link, or before an unlink.
Result<void> relabel_for(QuotaLedger& ledger, CountedInode& file, const NameChange& change);

// Updates the file's label after one of its names was found in `quota`. `scan` is the scan that found the name, or
// null if the name was found in another way, such as by a recount.
Result<void> relabel_met(QuotaLedger& ledger, CountedInode& file, uint32_t quota, const QuotaScan* scan);

// Calls Disk::unlinkat(), and updates the usage and the label of the file. Use it for any name that may belong to a
// user's file. `ledger` may be null.
int unlink_counted(QuotaLedger* ledger, int dir, const char* name);
// Calls Disk::renameat2(), and updates the usage and the label of the file that the rename replaces. Use it if the new
// name may belong to a user's file.
int rename_counted(QuotaLedger& ledger, int from_dir, const char* from, int to_dir, const char* to, unsigned flags);

}  // namespace voldfs::store
