#pragma once

#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <thread>

namespace voldfs::test {

// A system call's number, and the errno that a seccomp filter answers it with.
struct FailingCall {
  uint32_t call;
  uint32_t error;
};

// Runs `body` on a thread that has such a filter. Threads and processes that it starts inherit the filter; the caller
// does not get it. Needs root.
inline void with_failing_call(FailingCall failing, const std::function<void()>& body) {
  std::thread([&] {
    std::array<sock_filter, 4> filter{{BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
                                       BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, failing.call, 0, 1),
                                       BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | failing.error),
                                       BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)}};
    const sock_fprog program{filter.size(), filter.data()};
    ASSERT_EQ(::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0) << "errno " << errno;
    body();
  }).join();
}

}  // namespace voldfs::test
