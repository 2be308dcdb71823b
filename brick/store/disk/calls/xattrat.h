#pragma once

#include <unistd.h>

#include <algorithm>
#include <array>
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

// A kernel that has the calls refuses unknown flags with EINVAL. A seccomp filter that does not know them answers with
// an error of its own choice, often EPERM, which a real call could not tell from the file's.
inline bool has_xattrat() {
  static const bool has_all = std::ranges::all_of(
      std::array{kSetxattrat, kGetxattrat, kListxattrat, kRemovexattrat},
      [](long number) { return ::syscall(number, -1, "", ~0U, "user.probe", nullptr, 0UL) < 0 && errno == EINVAL; });
  return has_all;
}

// Makes one of the calls, or runs `otherwise` if this process cannot use them.
template <class Fallback, class... Args>
ssize_t xattrat_or(Fallback otherwise, long number, Args... args) {
  return has_xattrat() ? ::syscall(number, args...) : otherwise();
}

}  // namespace voldfs::store
