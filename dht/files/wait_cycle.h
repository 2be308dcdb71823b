#pragma once

#include <functional>
#include <vector>

#include "brick/wire/ops.h"

namespace voldfs::dht {

// Returns the owners of the locks that an owner waits for at this moment.
using BlockersOf = std::function<std::vector<wire::LockOwner>(const wire::LockOwner&)>;

// Whether `self`, which is waiting for a lock, is part of a cycle of waits. `blockers_of` need not be a snapshot: locks
// may change hands between its calls. The result holds if `self` is still waiting afterwards. A cycle is not found if
// the search meets more than 256 owners before it.
bool is_in_wait_cycle(const wire::LockOwner& self, const BlockersOf& blockers_of);

}  // namespace voldfs::dht
