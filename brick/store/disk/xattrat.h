#pragma once

#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdint>

// The *xattrat system calls of Linux 6.13, which libc does not wrap.
namespace voldfs::store {

// The numbers are the same on every architecture.
inline constexpr long kSetxattrat = 463, kGetxattrat = 464, kListxattrat = 465, kRemovexattrat = 466;

// struct xattr_args of include/uapi/linux/xattr.h.
struct XattrArgs {
  uint64_t value;
  uint32_t size;
  uint32_t flags;
};
static_assert(sizeof(XattrArgs) == 16);

inline std::atomic<bool> has_xattrat = true;  // until the kernel says ENOSYS

// Makes one of the calls, or runs `otherwise` if the kernel lacks them.
template <class Fallback, class... Args>
ssize_t xattrat_or(Fallback otherwise, long number, Args... args) {
  if (has_xattrat.load(std::memory_order_relaxed)) {
    const ssize_t done = ::syscall(number, args...);
    if (done >= 0 || errno != ENOSYS) return done;
    has_xattrat.store(false, std::memory_order_relaxed);
  }
  return otherwise();
}

}  // namespace voldfs::store
