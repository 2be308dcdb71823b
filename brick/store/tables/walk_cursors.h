#pragma once

#include <optional>

#include "brick/base/result.h"
#include "brick/wire/scrub.h"

// Where the walks of a brick's maintenance stand, in attributes of `.voldfs/index` (disk-format.md, "Cursors"). One
// thread for each walk.
namespace voldfs::store {

class Store;

// Nothing: there is none, it cannot be read, or it no longer holds. The walk then begins anew.
std::optional<wire::WalkCursor> load_cursor(Store& store, wire::StoredWalk walk);
// Nothing removes it.
Result<void> save_cursor(Store& store, wire::StoredWalk walk, const std::optional<wire::WalkCursor>& cursor);

}  // namespace voldfs::store
