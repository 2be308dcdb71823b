#pragma once

#include <optional>

#include "brick/store/tables/counted_inode.h"

// Chooses the label of a file that may have several names (docs/design/quotas.md#files-with-several-names). Each
// function REQUIRES that `file` is locked and no directory.
namespace voldfs::store {

// A request has changed one name. `file` was locked after a link, and before an unlink.
struct NameChange {
  std::optional<uint32_t> from, to;  // the quotas of its directories. None: it is new, or gone
};
Result<void> relabel_for(QuotaLedger& ledger, CountedInode& file, const NameChange& change);

// A walk has met a name in `quota`. `scan`: the reason for the walk; null: a recount, or none.
Result<void> relabel_met(QuotaLedger& ledger, CountedInode& file, uint32_t quota, const QuotaScan* scan);

// Disk::unlinkat() of what may be a user's file.
int unlink_counted(QuotaLedger* ledger, int dir, const char* name);
// Disk::renameat2() to a name that may be a user's file's.
int rename_counted(QuotaLedger& ledger, int from_dir, const char* from, int to_dir, const char* to, unsigned flags);

}  // namespace voldfs::store
