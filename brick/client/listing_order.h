#pragma once

#include <cstdint>

namespace voldfs::client {

// Not of the wire: the client adds it to the flags of a reply to kReaddir that has come from a replica. Its positions
// are hashes of names. Those of a plain brick are its file system's, and neither means anything to the other.
inline constexpr uint16_t kReplyFlagHashOrder = 0x8000;

}  // namespace voldfs::client
