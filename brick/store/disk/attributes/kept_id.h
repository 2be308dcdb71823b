#pragma once

#include "brick/base/id.h"

namespace voldfs::store {

// What a file has in place of its id once it lives on for snapshots alone. So no handle opens it any more. The second
// is for a file that a mover has taken to another brick.
inline constexpr Id kRemovedId{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xfe}};
inline constexpr Id kMovedId{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff}};

inline bool is_kept_id(const Id& id) { return id == kRemovedId || id == kMovedId; }

}  // namespace voldfs::store
