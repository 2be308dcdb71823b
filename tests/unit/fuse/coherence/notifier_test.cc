#include "fuse/coherence/notifier.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <string>

namespace voldfs::fuse {
namespace {

TEST(Notifier, WriteFails_IsAnErrorAndNoInvalidation) {
  const Notifier notifier(unique_fd(::open("/dev/full", O_WRONLY | O_CLOEXEC)));
  EXPECT_EQ(notifier.invalidate_inode(2, -1, 0).error().code, ENOSPC);
  EXPECT_EQ(notifier.invalidate_entry(1, "f", Notifier::Entry::kDrop).error().code, ENOSPC);
}

TEST(Notifier, InvalidateEntry_Expire_HasTheKernelsLayout) {
  std::array<int, 2> ends{};
  ASSERT_EQ(::pipe2(ends.data(), O_CLOEXEC), 0);
  const unique_fd kernel(ends[0]);
  const Notifier notifier{unique_fd(ends[1])};
  ASSERT_TRUE(notifier.invalidate_entry(7, "ab", Notifier::Entry::kExpire));
  std::string message(100, 'x');
  message.resize(static_cast<size_t>(::read(kernel.get(), message.data(), message.size())));
  using std::string_literals::operator""s;
  EXPECT_EQ(message, "\x23\0\0\0\3\0\0\0\0\0\0\0\0\0\0\0"s + "\7\0\0\0\0\0\0\0\2\0\0\0\1\0\0\0"s + "ab\0"s);
}

}  // namespace
}  // namespace voldfs::fuse
