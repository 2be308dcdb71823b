#pragma once

#include <cstdint>

#include "brick/wire/types.h"

// The message by which one brick scrubs for all that owe a scrub (docs/design/repair.md).
namespace voldfs::wire {

struct ScrubBody {
  uint64_t ticket;
};

}  // namespace voldfs::wire
