#pragma once

#include <stop_token>

#include "brick/store/past/past.h"
#include "brick/store/past/records.h"

// Frees the space of a deleted snapshot. Each snapshot has a layer, a directory of records with the old versions of
// whatever changed before the next snapshot (see keeping_disk.h). Earlier snapshots read that layer too, so it cannot
// simply be removed. Instead it is merged: a record moves to the previous layer if that layer needs it and has no
// record of the same attributes, directory entry or data chunk, and otherwise the record is removed.
//
// A merge moves records by renaming and linking them, and copies no file data. It works in short steps, each of which
// locks one inode. Every remaining snapshot reads the same after each system call, so a merge needs no journal, and can
// be interrupted anywhere and started again.
namespace voldfs::store::past {

// A callback through which merge_layer() runs each of its steps, so that the caller can limit the rate and report
// progress. The callback must call `step`, and may repeat that call after a failure. `done` is the fraction of the
// layer that has been merged, from 0 to 1.
using RunStep = std::function<Result<void>(double done, const std::function<Result<void>()>& step)>;

// Merges the layer of a deleted snapshot into the previous layer, and then removes it. If the records of one inode
// cannot be merged, the function continues with the next inode, which may free the missing space, and reports the error
// at the end. Fails with ECANCELED if `stop` is requested. Only one thread may run it at a time; SnapshotUpkeep calls
// it in the background.
// REQUIRES: the layer's snapshot is deleted.
Result<void> merge_layer(Past& past, Layer& layer, const RunStep& run, const std::stop_token& stop);

// Merges the records of a single inode from the layer `from`, which need not be deleted, into the older layer `into`.
// If `into` is null, the function removes the records.
// REQUIRES: the inode's id is locked, no snapshot after that of `into` shows the inode, no layer between the two has
// records of it, and the thread has selected Past::disk with a DiskScope.
Result<void> merge_records(Past& past, const RecordKey& key, Layer& from, Layer* into);

}  // namespace voldfs::store::past
