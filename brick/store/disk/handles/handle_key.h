#pragma once

#include "brick/base/result.h"

namespace voldfs::store {

// Writes new random bytes to .voldfs/key. The handles that the brick has made so far are stale from then on.
Result<void> renew_handle_key(int dot);

// Whether the brick was copied from another directory that still lies on its file system. The handles that it has
// inherited then lead to the files of that directory.
bool is_copy_beside_original(int root, int dot);

}  // namespace voldfs::store
