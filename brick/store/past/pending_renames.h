#pragma once

#include "brick/store/disk/attributes/record.h"
#include "brick/store/past/past.h"
#include "brick/store/tables/store.h"

// Makes renames between bricks (the storage directories of a volume) appear atomic in a snapshot.
//
// Such a rename is a transaction of several steps, and the old name is removed only after the transaction has
// committed. Taking a snapshot pauses all changes, including those steps, so the transactions cannot finish before the
// snapshot is taken. Instead, the snapshot shows every committed rename as if it had finished. Otherwise a file could
// appear under both names.
//
// The program that takes the snapshot pauses all bricks, and collects the result of list_committed_renames() from each.
// It then passes the concatenated lists to create_layer() on every brick. Both functions may be called only while the
// brick's changes are paused.
namespace voldfs::store::past {

// Returns an encoded list of the committed renames and exchanges (RENAME_EXCHANGE) for which this brick stores the
// commit decision. The lists of several bricks can be concatenated.
Result<Bytes> list_committed_renames(const Store& store);

// Creates the layer of the new snapshot `number`. A layer is the directory that receives the old versions that are
// saved for a snapshot. For each transaction in `committed` whose old name is on this brick and has not changed yet,
// the function writes a record of what that name will refer to: nothing after a rename, or the other inode after an
// exchange.
//
// Fails with EPROTO if `committed` is malformed, and with EEXIST if `number` is not higher than every number that has
// been used.
Result<void> create_layer(Past& past, Store& store, uint32_t number, std::span<const std::byte> committed);

}  // namespace voldfs::store::past
