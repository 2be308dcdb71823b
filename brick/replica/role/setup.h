#pragma once

#include "brick/base/result.h"
#include "brick/store/disk/state/store_options.h"

// These functions turn a directory into a replica, or a replica back into a plain (unreplicated) brick. voldbrick calls
// them before it starts to serve, and `voldctl brick init` calls init_replica(). No process may serve the directory at
// the same time. The file brick.json, which says whether the directory is a replica, is written after the state that it
// refers to, so each function can be run again after a crash. Errors are messages for the administrator.
namespace voldfs::replica {

// The directory in .voldfs that contains the replica's own state, such as its journal and its view.
inline constexpr const char* kReplicaFolder = "replica";

// Initializes `options.path` as a replica that the volume map in `options.map_file` lists. It does nothing if the
// directory already is that replica.
//
// If `is_first` is set, the replica starts a new set. The directory may then be a plain brick or contain files, which
// become the content of the set. The call fails if a replica that responds shows that the set already exists, or if a
// file of the plain brick is open for writing. Any other replica must be empty, because its first heal would remove its
// files.
Explained<void> init_replica(const store::StoreOptions& options, bool is_first);

// Converts a plain brick into the first replica of its set. Unlike init_replica(), it refuses a directory that is not a
// brick, such as the empty mount point of a missing disk.
Explained<void> convert_brick(const store::StoreOptions& options);

// Returns whether the directory must be served as a replica, either because it is one or because `options.init` will
// make it one. If the directory is a replica but its volume map lists a plain brick, the function converts it to a
// plain brick and returns false. That fails unless the replica is the only voter of its set, because another replica
// could have newer files.
Explained<bool> prepare_directory(const store::StoreOptions& options);

}  // namespace voldfs::replica
