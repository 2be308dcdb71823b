#pragma once

#include "brick/store/past/past.h"

namespace voldfs::store::past {

// For a start, before anything else changes the brick, on Past::disk. Finishes or drops what lies in `tmp`. If the
// brick was copied, or has got or lost its replicas, it also renews the kept handles, by a walk.
Result<void> recover(Past& past);

// Takes the removed files into their layers for which the disk had no room at the time. Any thread.
Result<void> finish_removals(Past& past);

// Makes `past`, and notes for which brick directory its handles will be valid.
Result<void> prepare_folder(Past& past);

}  // namespace voldfs::store::past
