#pragma once

#include <atomic>
#include <span>

#include "brick/store/past/past.h"
#include "brick/store/tables/directories.h"

namespace voldfs::store::past {

// Whether a reader of the snapshot needs this brick. It does if the brick then had a file, was the home of a directory,
// or was a member of a directory with one of `epochs`, whose layouts give it names. Only what has changed since the
// snapshot is examined. Errors as View::check(); ECANCELED: `stop` was set. Blocking; any thread.
// REQUIRES: movers have emptied the brick, so that none of this is true of it now.
Result<bool> has_part_in_snapshot(Past& past, Directories& directories, uint32_t snapshot,
                                  std::span<const uint32_t> epochs, const std::atomic<bool>& stop);

}  // namespace voldfs::store::past
