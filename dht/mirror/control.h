#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "brick/base/config/keyring.h"
#include "brick/base/config/ports.h"
#include "brick/base/status/mirror.h"
#include "dht/restore/restore.h"
#include "dht/volume.h"

// The commands of `voldctl mirror` (docs/design/mirrors.md). A mirror's configuration and progress are stored in its
// list of snapshots, so none of these functions needs voldmgmt. They only change that list, and the process that a
// brick starts (worker.h) does the copying.
//
// Each `volume` must have been opened by open_for_snapshots() with its servers' key. The functions block, and can be
// repeated. An error is a complete message for the administrator.
namespace voldfs::dht {

// Says where a source is, and how to be admitted to it.
struct SourceAddress {
  std::vector<std::string> servers{};
  uint16_t map_port = kMapPort;
  std::string volume{};
  Secret key{};
};

// Checks that a source can be reached, that the key is one that only reads snapshots, and that the source has a
// snapshot or a schedule. Returns the source's id. It changes nothing at either site.
Explained<Id> check_source(const SourceAddress& source);

// Returns true if the volume's root directory has no entries. The volume's secret is enough for this.
Explained<bool> is_empty(Volume& volume);

// Makes the volume a stopped mirror, and thus read-only. `source_id` is the result of check_source(). If the volume has
// files, the first round keeps them in a snapshot whose name starts with kFormerSnapshotName, and then replaces them.
//
// If the volume is a mirror of the same source already, this only replaces the servers and the key. It refuses a mirror
// of another source, unless that has been promoted.
Explained<status::Mirror> create_mirror(Volume& volume, const SourceAddress& source, const Id& source_id);
inline constexpr char kFormerSnapshotName[] = "before-mirror";

// Returns what the volume stores about mirrors, without the key. Fails if the root's home does not respond.
Explained<status::Mirroring> read_mirroring(Volume& volume);

// These fail if the volume is not a mirror, or has been promoted.
Explained<status::Mirror> start_mirror(Volume& volume);
// A round that is interrupted continues after the next start.
Explained<status::Mirror> stop_mirror(Volume& volume);
// 0 removes the limit.
Explained<status::Mirror> limit_mirror(Volume& volume, uint64_t bytes_per_second);
// Requests a new verification, unless one is running. The mirror must be started, and have completed its first copy.
Explained<status::Mirror> verify_mirror(Volume& volume);

// Stops the mirror, restores its last complete snapshot unless the files equal it, and makes the volume writable. It
// does not contact the source. `progress` is optional, and is used as in RestoreOptions.
Explained<status::Mirror> promote_mirror(Volume& volume, const std::function<bool(const RestoreProgress&)>& progress);

// Forgets the source and its key, and makes the volume writable with the files that it has now. The snapshots stay. It
// refuses a started mirror. Unless `force` is set, it also refuses one whose files are between two snapshots.
Explained<void> delete_mirror(Volume& volume, bool force);

}  // namespace voldfs::dht
