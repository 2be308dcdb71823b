#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include <array>
#include <cstddef>
#include <future>

#include "tests/lib/cluster.h"

// Not every kernel has a quota format built in, so a seccomp filter gives the answer of quotactl_fd(2).
namespace voldfs::test {
namespace {

// For this thread and those that it starts. 0 says that a quota is on.
void answer_quotactl(uint32_t error) {
  std::array<sock_filter, 4> filter{{
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_quotactl_fd, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  }};
  const sock_fprog program{filter.size(), filter.data()};
  ASSERT_EQ(::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0);
}

bool grants_if_quotactl_says(uint32_t error) {
  auto is_granted = std::async(std::launch::async, [error] {
    answer_quotactl(error);
    Cluster cluster({.bricks = 1});
    const auto volume = cluster.mount();
    const auto made = volume->create(volume->root(), "f", 0644, O_RDWR | O_CREAT | wire::kOpenGather, kRoot).value();
    volume->release(made.file, kRoot);
    return made.write_grant.may_be_kept;
  });
  return is_granted.get();
}

TEST(WriteGrantQuota, OnOrUnknown_NothingIsGranted) {
  EXPECT_TRUE(grants_if_quotactl_says(ESRCH));
  EXPECT_FALSE(grants_if_quotactl_says(0));
  EXPECT_FALSE(grants_if_quotactl_says(EPERM));
}

}  // namespace
}  // namespace voldfs::test
