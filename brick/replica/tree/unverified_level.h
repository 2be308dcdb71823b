#pragma once

#include <cstdint>

namespace voldfs::replica {

// Says how much of a replica's copy of an inode is unverified (docs/design/damage.md, "Only a client's change
// spreads").
//
// A replica trusts only what it has written itself. When an inode's ctime shows that another program has modified it
// directly in the brick (out of band), its level becomes kAll. The level then drops as comparisons with the other
// replicas succeed. There are several levels because attributes are cheap to compare and data is not, so a request
// waits only for the part that it needs. CtimeTable stores these values on disk.
enum class UnverifiedLevel : uint8_t {
  // The inode has not been modified out of band, or all copies have since matched completely.
  kNone = 0,
  // The inode may be served and copied, but it loses against an unmodified copy until all copies have matched
  // completely.
  kUnconfirmed = 1,
  // The attributes have matched, but the data must be compared before it is read.
  kData = 2,
  // Nothing has been compared yet.
  kAll = 3,
};

}  // namespace voldfs::replica
