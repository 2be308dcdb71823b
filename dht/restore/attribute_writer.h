#pragma once

#include "dht/snapshot/reader.h"
#include "dht/volume.h"

// Gives a live file or directory the attributes of one in a snapshot. A restore and a mirror both do that. The
// functions block, and may be called from any thread.
namespace voldfs::dht {

// The extended attributes that an object is to have.
struct WantedXattrs {
  SnapshotXattrs all{};
  // If true, the attributes that belong to the host, such as SELinux labels, are neither compared nor changed.
  bool is_from_other_host = false;
};

// Returns true if a live object has exactly the wanted attributes.
Result<bool> has_xattrs(Volume& volume, const WantedXattrs& wanted, const NodePtr& node);

// Sets the owner, the extended attributes, and then the mode and timestamps. The order matters, because changing the
// owner clears capabilities and set-id bits, and setting an ACL changes the mode. Only what differs is set, because the
// brick saves the old state before every change. If `is_stale` is true, the mode and the timestamps in `live` may be
// out of date, so they are always set.
Result<void> write_attributes(Volume& volume, const SnapshotObject& object, const WantedXattrs& xattrs,
                              const Entry& live, bool is_stale);

}  // namespace voldfs::dht
