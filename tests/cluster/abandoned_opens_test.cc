#include <fcntl.h>
#include <gtest/gtest.h>

#include <array>
#include <cstddef>
#include <filesystem>
#include <memory>
#include <string>

#include <nlohmann/json.hpp>

#include "tests/lib/cluster.h"
#include "tests/lib/mount.h"

// A brick keeps a removed file for as long as a mount has it open, and cannot leave the volume meanwhile. So a mount
// must end every open that it does not hand to an application.
namespace voldfs::test {
namespace {

class AbandonedOpens : public testing::Test {
 protected:
  void expect_nothing_open() {
    volume_->tell_releases();
    for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) {
      const auto opens = [&] { return nlohmann::json::parse(cluster_.brick(brick).status()).at("open_files"); };
      const auto keeps_nothing = [&] { return std::filesystem::is_empty(cluster_.brick_path(brick) / ".voldfs/open"); };
      EXPECT_TRUE(wait_until(kReleasedMs, [&] { return opens() == 0; })) << "brick " << brick;
      EXPECT_TRUE(wait_until(kReleasedMs, keeps_nothing)) << "brick " << brick;
    }
  }

  static constexpr int kReleasedMs = 5'000;
  Cluster cluster_{Cluster::Options{.bricks = 2}};
  const std::unique_ptr<dht::Volume> volume_ = cluster_.mount();
  const std::string name_ = cluster_.name_at(1, volume_->root());
};

TEST_F(AbandonedOpens, FileIsMadeOnAnotherBrick_ButItsStubIsRefused) {
  cluster_.fail_operation(1, wire::Op::kCreate, ENOSPC);
  cluster_.fail_operation(1, wire::Op::kTxnCommit, ENOSPC);
  ASSERT_EQ(code(volume_->create(volume_->root(), name_, 0644, O_RDWR | O_CREAT, kRoot)), ENOSPC);
  expect_nothing_open();
}

TEST_F(AbandonedOpens, RequestComesAfterTheRelease_DoesNotOpenTheFileAgain) {
  const auto made = volume_->create(volume_->root(), name_, 0644, O_RDWR | O_CREAT, kRoot);
  ASSERT_EQ(code(made), 0);
  volume_->release(made->file, kRoot);
  expect_nothing_open();
  std::array<std::byte, 1> data{};
  EXPECT_EQ(code(volume_->read(made->file, 0, data, kRoot)), EBADF);
  expect_nothing_open();
}

}  // namespace
}  // namespace voldfs::test
