#pragma once

#include <cstdint>

namespace voldfs::replica {

// How far a replica vouches for its copy of an inode (docs/design/damage.md). An inode whose ctime another program has
// moved is *touched*, and goes down these levels as it is compared with the other copies.
enum class UnverifiedLevel : uint8_t {
  kNone = 0,
  kUnconfirmed = 1,  // it is served and copied, but loses a tie, until all copies have matched entirely
  kData = 2,         // only its attributes have matched
  kAll = 3,
};

}  // namespace voldfs::replica
