#pragma once

#include "brick/store/past/past.h"

// Sets up a brick's snapshot store, `.voldfs/past`, and completes its interrupted operations. Saved data and removed
// files pass through the directory `past/tmp` on their way into a snapshot's layer (its directory of saved old
// versions; see keeping_disk.h), so `past/tmp` shows what a crash or a full disk has left unfinished.
namespace voldfs::store::past {

// Runs crash recovery. It moves the removed files and the complete copies of data in `past/tmp` into their layers, and
// deletes the other entries. A removed file for which there is no space is left to finish_removals(). If something else
// is damaged or does not fit, all snapshots are marked as broken, which makes them unreadable.
//
// The store saves file handles (see name_to_handle_at(2)) to find renamed files. They become invalid when the brick is
// copied to another file system, or gains or loses its replicas. The function detects that, and walks the whole brick
// to renew them.
//
// KeepingDisk::attach() calls this function while the brick starts, before anything else changes the brick.
// REQUIRES: the thread has selected Past::disk with a DiskScope.
Result<void> recover(Past& past);

// Tries again to move removed files from `past/tmp` into their layers. Such files remain in `past/tmp` if the disk had
// no space when they were removed. Snapshots can read these files in the meantime. SnapshotUpkeep calls the function
// periodically, but any thread may call it.
Result<void> finish_removals(Past& past);

// Creates the store if it does not exist. Unless the brick already has a usable snapshot, it also stores the file
// handle of the brick's root. recover() later uses that handle to detect whether the saved handles have become invalid.
// Call it before a snapshot is taken.
Result<void> prepare_folder(Past& past);

}  // namespace voldfs::store::past
