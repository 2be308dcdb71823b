#pragma once

#include <fcntl.h>

#include <cstdint>

// The flags of open(2) have the numbers of x86-64 on the wire and in the slots of sessions. A mount translates its
// kernel's flags once. From there to the brick's table of open files, the four below must be tested by these names.
namespace voldfs::wire {

inline constexpr uint32_t kOpenDirect = 040000;
inline constexpr uint32_t kOpenLargeFile = 0100000;
inline constexpr uint32_t kOpenDirectory = 0200000;
inline constexpr uint32_t kOpenNoFollow = 0400000;

// `flags` are this host's. Architectures differ in the order of those four bits.
constexpr uint32_t open_flags_from_host(int flags) {
  constexpr uint32_t kPermuted = kOpenDirect | kOpenLargeFile | kOpenDirectory | kOpenNoFollow;
  constexpr uint32_t kNamed = O_DIRECT | O_DIRECTORY | O_NOFOLLOW;
  constexpr uint32_t kKernelLargeFile = kPermuted & ~kNamed;  // a 64-bit libc defines O_LARGEFILE as 0
  static_assert((kNamed & ~kPermuted) == 0 && (O_CREAT | O_EXCL | O_TRUNC | O_APPEND | O_NONBLOCK) == 07300 &&
                    (O_SYNC | O_NOATIME | O_CLOEXEC) == 07010000,
                "further flags need a translation on this architecture");
  const auto host = static_cast<uint32_t>(flags);
  return (host & ~kPermuted) | (host & O_DIRECT ? kOpenDirect : 0) | (host & kKernelLargeFile ? kOpenLargeFile : 0) |
         (host & O_DIRECTORY ? kOpenDirectory : 0) | (host & O_NOFOLLOW ? kOpenNoFollow : 0);
}

}  // namespace voldfs::wire
