#pragma once

#include "brick/base/config/snapshot_list.h"
#include "brick/base/status/mirror.h"

// Converts between the MirrorNote of a list of snapshots and the records in its text.
namespace voldfs {

// Returns the records in the list's note. They are empty if the volume has never had a mirror or been one.
status::Mirroring mirroring_of(const SnapshotList& list);

// Returns the version after `note`, which has the given records and writer.
MirrorNote next_note(const MirrorNote& note, const status::Mirroring& records, const Id& writer);

}  // namespace voldfs
