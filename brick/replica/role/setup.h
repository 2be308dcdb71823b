#pragma once

#include "brick/base/result.h"
#include "brick/store/disk/state/store_options.h"

// Makes a directory a replica, or a plain brick again. No process may serve it meanwhile. Each step can be repeated
// after a crash, because brick.json is written last.
namespace voldfs::replica {

inline constexpr const char* kReplicaFolder = "replica";  // in .voldfs

// Does nothing to a directory that is this replica already. The first replica of a set may be a plain brick, or hold
// files to adopt. Any other must be empty, because a heal would remove its files. A plain brick is refused
// while one of its files is open for writing.
Explained<void> init_replica(const store::StoreOptions& options, bool is_first);

// Makes a plain brick the first replica of its set. Unlike init_replica(), it refuses a directory that is no brick,
// such as the mount point of a missing disk.
Explained<void> convert_brick(const store::StoreOptions& options);

// Whether the directory is to be served as a replica: it is one, or `options.init` is to make it one. A replica that
// the map has made a plain brick is converted first. That is refused unless it is its set's only voter.
Explained<bool> prepare_directory(const store::StoreOptions& options);

}  // namespace voldfs::replica
