#pragma once

#include "brick/base/config/snapshot_list.h"

// Reads and writes the file `.voldfs/past/list`, in which a brick (one storage directory of a volume) stores the list
// of its volume's snapshots.
//
// The file contains two copies of the list, each with a checksum. They are overwritten in place and synced one after
// the other, so one of them survives a power failure or a bad sector. Overwriting in place also needs no free space, so
// a snapshot can be deleted when the disk is full.
//
// A running brick uses the file through Layers, and offline tools call these functions directly. `dot` is a descriptor
// of `.voldfs`. The caller must make sure that only one thread uses the file at a time.
namespace voldfs::store::past {

// Returns the first intact copy of the list. Fails with ENOENT if the file does not exist, and with EBADMSG or the
// disk's error if neither copy is intact.
Result<SnapshotList> read_list(int dot);

// Writes both copies durably, and creates the file if it is missing. Fails with EFBIG if a copy would exceed 128 KiB.
Result<void> write_list(int dot, const SnapshotList& list);

}  // namespace voldfs::store::past
