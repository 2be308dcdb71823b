#pragma once

#include <stop_token>

#include "brick/store/past/past.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {

// Runs one short step of a merge, which can be repeated. `done`: how much of the layer is merged, from 0 to 1.
using RunStep = std::function<Result<void>(double done, const std::function<Result<void>()>& step)>;

// Moves the records of a deleted layer that earlier snapshots need to the layer before it, and removes the rest. It can
// be cut anywhere and repeated. After a failure it goes on with the next id, which may free the room that was lacking.
// ECANCELED: `stop`. One thread at a time.
Result<void> merge_layer(Past& past, Layer& layer, const RunStep& run, const std::stop_token& stop);

// Does the same for one id, and the layer need not be deleted. `into`: null if nothing is to stay.
// REQUIRES: the id's lock is held, no snapshot after that of `into` has the inode, no layer between the two has records
// of it, and the thread's disk is Past::disk.
Result<void> merge_records(Past& past, const RecordKey& key, Layer& from, Layer* into);

}  // namespace voldfs::store::past
