#pragma once

// Tells ThreadSanitizer what the kernel does out of its sight. In other builds these are empty.

#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
extern "C" void __sanitizer_syscall_pre_impl_close(long fd);  // GCC has the hook, but not its header
#endif

namespace voldfs::tsan {

// What a thread has done before release() happens before what another does after a later acquire() of that address.
inline void release([[maybe_unused]] void* address) {
#ifdef __SANITIZE_THREAD__
  __tsan_release(address);
#endif
}

inline void acquire([[maybe_unused]] void* address) {
#ifdef __SANITIZE_THREAD__
  __tsan_acquire(address);
#endif
}

// Call before something other than close(2) closes `fd`.
inline void will_close([[maybe_unused]] int fd) {
#ifdef __SANITIZE_THREAD__
  __sanitizer_syscall_pre_impl_close(fd);
#endif
}

}  // namespace voldfs::tsan
