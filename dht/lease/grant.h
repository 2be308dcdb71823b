#pragma once

#include <cstdint>
#include <tuple>

namespace voldfs::dht {

// One reply's permission to cache what it says (grants.h). A mount keeps very many.
struct Grant {
  uint64_t sequence = 0;  // the brick's, at the time it looked; 0: no grant
  uint32_t generation = 0;
  uint16_t brick = 0;        // ordinal
  bool may_be_kept = false;  // otherwise it only tells the age of the answer
};

// Orders the answers of one brick.
inline auto age(const Grant& grant) { return std::tuple(grant.generation, grant.sequence); }

}  // namespace voldfs::dht
