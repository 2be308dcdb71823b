#pragma once

#include "brick/store/past/past.h"
#include "brick/store/tables/store.h"
#include "brick/wire/snapshot.h"

// Undeletes files for the restore of a snapshot. When a user removes a file that a snapshot shows, the brick (one
// storage directory of the volume) retains the inode in the snapshot store instead of freeing it (see keeping_disk.h).
// A restore can take that inode back into the live volume, which is much faster than copying the data and needs almost
// no free space.
//
// A restore first calls find_removed() to estimate the space that it needs. It then calls undelete(), rewrites the
// parts of the file that differ from the snapshot, and links the file under its name. Any thread may call these
// functions.
namespace voldfs::store::past {

// Undeletes the regular file with the id `file`, which a user removed after the snapshot `snapshot` was taken. A
// restore requests this with wire::SnapshotStep::kRevive.
//
// The inode gets its id back and is opened for reading and writing in `session`, which holds one client's open files.
// Like a file created with O_TMPFILE, it has no name yet. From then on the snapshots read the live file again, and copy
// on write protects it as usual. If the client closes the file without linking it, or if the brick restarts first, the
// inode returns to the snapshot store. A removed file that is still open is simply opened once more.
//
// Returns the file's attributes and the number that identifies the open file in the session. Fails with ENOENT if this
// brick retains no such file, or if the brick is being removed from the volume; the restore then copies the file
// instead. Fails with ENOSPC if there is no space for the records (saved old versions) that the change requires.
Result<wire::EntryBody> undelete(Past& past, Store& store, uint64_t session, uint32_t snapshot, const Id& file);

// Describes the file that undelete() would open, without changing anything. If undelete() would fail with ENOENT, the
// result's `layer` is 0.
Result<wire::RemovedFile> find_removed(Past& past, Store& store, uint32_t snapshot, const Id& file);

}  // namespace voldfs::store::past
