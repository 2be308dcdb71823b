#include "brick/store/disk/space/reserve.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include "brick/base/unique_fd.h"
#include "tests/unit/brick/store/loop_disk.h"

namespace voldfs::store {
namespace {

TEST(ReserveLoan, IsOut_OthersNeedOneOnlyWhileTheDiskIsFull) {
  const LoopDisk disk("ext4");
  const unique_fd dot(::open(disk.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  Reserve reserve(dot.get());
  reserve.refill();
  EXPECT_FALSE(reserve.is_needed());

  const unique_fd large(::openat(dot.get(), "large", O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  off_t size = 0;
  for (off_t step = off_t{64} << 20U; step >= 4096; step /= 2)
    while (::fallocate(large.get(), 0, size, step) == 0) size += step;
  EXPECT_TRUE(reserve.is_needed());

  const Reserve::Loan loan(reserve, Reserve::Purpose::kNewName, Reserve::kFailuresMax);
  EXPECT_TRUE(reserve.is_needed()) << "the room that is lent counts as free";
  ASSERT_EQ(::ftruncate(large.get(), 0), 0);
  ASSERT_EQ(::fsync(large.get()), 0);
  EXPECT_FALSE(reserve.is_needed());
}

}  // namespace
}  // namespace voldfs::store
