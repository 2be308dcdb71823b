#include <fstream>

#include "tests/unit/brick/server/own_disk.h"

namespace voldfs::server {
namespace {

using OpsPowerLoss = OwnDiskTest;

// As `sed -i` does it: without an fsync. The old file was another brick's.
TEST_F(OpsPowerLoss, FileThatReplacesAnotherBricks_HasItsData) {
  constexpr size_t kSize = 4096;
  created("temporary");
  // Not truncated, or the close alone would have ext4 write it.
  std::ofstream(brick_ / "temporary", std::ios::app) << std::string(kSize, 'x');
  const auto file = lookup("temporary").body<wire::EntryBody>().object;
  const wire::SettleBody body{file, kRootId, kRootId, Id::random(), Id::random()};
  ASSERT_EQ(0, brick_.call_names(wire::Op::kSettle, body, "temporary", "file").status);
  {
    const unique_fd other(::open((brick_ / "other").c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    ASSERT_EQ(0, ::fsync(other.get()));  // takes the rename along
  }
  brick_.store().abandon(), brick_.stop();
  disk.lose_power();
  struct stat stat {};
  ASSERT_EQ(0, ::stat((brick_ / "file").c_str(), &stat));
  EXPECT_EQ(kSize, static_cast<size_t>(stat.st_size));
}

}  // namespace
}  // namespace voldfs::server
