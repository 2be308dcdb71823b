#pragma once

#include "brick/base/config/snapshot_list.h"

// The file `past/list` of `.voldfs`. It holds the list twice, and each copy is overwritten in place. So it outlasts a
// power cut and a bad sector, and a change needs no room. One thread at a time.
namespace voldfs::store::past {

// ENOENT. EBADMSG, or the disk's error: neither copy is sound.
Result<SnapshotList> read_list(int dot);
// Durably. Makes the file if it is missing.
Result<void> write_list(int dot, const SnapshotList& list);

}  // namespace voldfs::store::past
