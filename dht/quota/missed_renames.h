#pragma once

#include <set>
#include <stop_token>

#include "dht/names/namespace.h"

namespace voldfs::dht {

// Copies that differ from their homes, each with home's counter. One that differs only once may be amid its rename.
struct StrayCopies {
  std::set<std::pair<Id, uint64_t>> before, now;
  std::set<Id> lost;  // no path led to them
};

// A brick that was away during the rename of a directory keeps its copy below the former parent, where it would count
// for the wrong quota. This compares the parent of each copy with home's, and moves those that have differed in the
// last call too. It does what it can, and returns the last error. EAGAIN: call it again.
Result<void> mend_missed_renames(const Namespace& ns, SubvolumeId ordinal, StrayCopies& strays,
                                 const std::stop_token& stop);
// The same for these directories alone.
Result<void> mend_missed_renames(const Namespace& ns, SubvolumeId ordinal, StrayCopies& strays, std::span<const Id> ids,
                                 const std::stop_token& stop);

}  // namespace voldfs::dht
