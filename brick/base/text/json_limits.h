#pragma once

#include <cstddef>

// The limits of every JSON input. LIMITS in voldmgmt(8) lists them for users.
namespace voldfs {

struct JsonLimits {
  size_t size_max;    // in bytes
  size_t depth_max;   // arrays and objects inside each other; copying and writing a document recurse that deep
  size_t values_max;  // at all depths together; a parsed value takes up to 160 bytes of memory
};

// A volume map, a brick's identity, and the status of a brick or a mount. Each fits the payload of one message.
inline constexpr JsonLimits kSmallJson{size_t{1} << 20, 16, 500'000};
// The body of a request to voldmgmt.
inline constexpr JsonLimits kRequestJson{size_t{4} << 20, 100, 500'000};
// The body of a request that carries the state of a cluster. A brick takes 15 values of it.
inline constexpr JsonLimits kStateRequestJson{size_t{64} << 20, 100, 5'000'000};
// A backup, a state file, and an answer of voldmgmt. These wrap parts of requests, so they may nest deeper.
inline constexpr JsonLimits kStateJson{size_t{256} << 20, 128, 5'000'000};

// For all inputs. The parser keeps several copies of the token that it is reading, and of the white space before it.
inline constexpr size_t kJsonTokenSizeMax = size_t{64} << 20;
inline constexpr size_t kJsonBlankRunMax = size_t{8} << 20;

}  // namespace voldfs
