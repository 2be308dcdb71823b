#pragma once

#include "brick/store/past/past.h"

// Sets up the snapshot store, `.voldfs/past`, and completes its interrupted operations. Saved data and removed files
// pass through the directory `past/tmp` on their way into a snapshot's layer (see keeping_disk.h), so that directory
// shows what a crash or a full disk has left unfinished.
namespace voldfs::store::past {

// Runs crash recovery. It moves the removed files and the complete copies of data in `past/tmp` into their layers, and
// deletes the other entries. A removed file for which there is no space is left to finish_removals(). If something else
// is damaged or does not fit, all snapshots are marked as broken.
//
// The saved file handles become invalid when the brick is copied to another file system, or gains or loses its
// replicas. The function detects that, and walks the whole brick to renew them.
//
// KeepingDisk::attach() calls it while the brick starts, before anything else changes the brick.
// REQUIRES: the thread has selected Past::disk with a DiskScope.
Result<void> recover(Past& past);

// Tries again to move the removed files that wait in `past/tmp` into their layers, for which the disk had no space
// before. Snapshots can read these files in the meantime. SnapshotUpkeep calls it periodically, but any thread may.
Result<void> finish_removals(Past& past);

// Creates the store if it does not exist. Unless the brick already has a usable snapshot, it also stores the file
// handle of the brick's root, by which recover() later detects that handles have become invalid. Call it before a
// snapshot is taken.
Result<void> prepare_folder(Past& past);

}  // namespace voldfs::store::past
