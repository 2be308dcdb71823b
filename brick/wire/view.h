#pragma once

#include <cstdint>

#include "brick/base/id.h"

namespace voldfs::wire {

// The client follows the primary of a replica set. A replicated brick admits no other client.
inline constexpr uint64_t kFeatureReplicas = 64;

// What a replica tells clients of the newest view that it knows.
struct ViewBody {
  uint64_t term;   // grows with every new primary; 0: it knows no view
  Id primary;      // a voter id (brick/base/config/replica_entry.h)
  Id replica;      // the voter id of the replica that answers
  uint8_t serves;  // 1: it is the primary, and admits clients now
  uint8_t reserved[7];
};
static_assert(sizeof(ViewBody) == 48);

}  // namespace voldfs::wire
