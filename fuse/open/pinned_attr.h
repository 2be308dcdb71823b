#pragma once

#include <cstdint>
#include <optional>

#include "dht/volume.h"
#include "fuse/open/backing_files.h"

// Attributes of a file that this mount passes through for writing, by its descriptor. Such a file is pinned: no mount
// may keep its size and times, so the kernel asks at each fstat(2) and SEEK_END, and nobody has to be told when they
// change (wire-protocol.md, "Descriptors"). Both return nothing where the brick has to be asked. Any thread.
namespace voldfs::fuse {

std::optional<dht::Entry> stat_pinned(const dht::Volume& volume, BackingFiles* backings, const dht::NodePtr& node);

// A SETATTR that changes times alone: utimensat(2), and a chown(2) to the owner that the file has, as by tar(1).
// `valid`: wire::kSet*. Owner and permissions are the brick's to change, for other mounts do keep those.
std::optional<Result<dht::Entry>> touch_pinned(const dht::Volume& volume, BackingFiles* backings,
                                               const dht::NodePtr& node, const wire::Attr& wanted, uint32_t valid);

}  // namespace voldfs::fuse
