#pragma once

#include "brick/server/state/operation.h"

namespace voldfs::server {

// Looks an operation up in the table of all operations. nullptr: unknown.
const Operation* find_operation(wire::Op op);

}  // namespace voldfs::server
