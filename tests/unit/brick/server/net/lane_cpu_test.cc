#include <gtest/gtest.h>
#include <sched.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "brick/server/state/limits.h"
#include "tests/lib/cpus.h"
#include "tests/unit/brick/server/running_brick.h"
#include "tests/unit/brick/server/server_requests.h"

// Which CPUs a lane runs on, whose client is on the same host and stays on one.
namespace voldfs::server {
namespace {

class LaneCpuTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(::sched_getaffinity(0, sizeof all_, &all_), 0);
    if (CPU_COUNT(&all_) < 2) GTEST_SKIP() << "one CPU is every CPU";
    ASSERT_TRUE(client_->connect(20'000));
    ASSERT_TRUE(test::keep_to_cpu(::sched_getcpu()));
    open_ = must_create(*client_, "file");
  }
  void TearDown() override { EXPECT_EQ(::sched_setaffinity(0, sizeof all_, &all_), 0); }

  // Whether a lane keeps to one CPU after some such requests.
  bool is_followed(const wire::Request& request) {
    std::vector<std::byte> room(data_.size());
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(client_->call(request, kRoot, room));
    for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
      std::string name;
      std::ifstream(task.path() / "comm") >> name;
      cpu_set_t cpus;
      const pid_t thread = std::stoi(task.path().filename());
      if (name == "lane" && ::sched_getaffinity(thread, sizeof cpus, &cpus) == 0 && CPU_COUNT(&cpus) == 1) return true;
    }
    return false;
  }

  RunningBrick brick_;
  const std::unique_ptr<client::BrickClient> client_ = brick_.connect();
  const std::vector<std::byte> data_ = pattern(kSpreadTransfer);
  cpu_set_t all_{};
  uint32_t open_ = 0;
};

TEST_F(LaneCpuTest, Reads_SmallOnesAreFollowed_LargeOnesAreNot) {
  EXPECT_TRUE(is_followed(read_request(open_, 0, kSpreadTransfer - 1)));
  EXPECT_FALSE(is_followed(read_request(open_, 0, kSpreadTransfer)));
}

TEST_F(LaneCpuTest, LargeWrites_AreFollowed_UnlessAnotherTransferIsUnderWay) {
  EXPECT_TRUE(is_followed(write_request(open_, 0, data_)));
  Faults& faults = brick_.server->faults();
  faults.dial(wire::Op::kRead).hold_before = 1;
  const std::jthread reader([&] {
    const auto other = brick_.connect();
    std::vector<std::byte> room(data_.size());
    EXPECT_TRUE(other->call(read_request(must_create(*other, "other"), 0, kSpreadTransfer), kRoot, room));
  });
  EXPECT_TRUE(eventually([&] { return faults.held == 1; }));
  EXPECT_TRUE(is_followed(write_request(open_, 0, std::span(data_).first(100))));
  EXPECT_FALSE(is_followed(write_request(open_, 0, data_)));
  faults.release = true;
}

}  // namespace
}  // namespace voldfs::server
