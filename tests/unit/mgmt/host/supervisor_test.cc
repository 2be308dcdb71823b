#include "mgmt/host/supervisor.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <thread>

#include "brick/base/clock.h"
#include "mgmt/util/files.h"
#include "tests/lib/eventually.h"
#include "tests/lib/private_directory.h"

namespace voldfs::mgmt {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

// systemctl is a script that notes what it was told.
class SupervisorTest : public testing::Test {
 protected:
  SupervisorTest() {
    std::ofstream(top_ + "/systemctl") << "#!/bin/sh\necho \"$@\" >>" << top_ << "/told\n";
    fs::permissions(top_ + "/systemctl", fs::perms::owner_all);
    ::setenv("PATH", (top_ + ":" + path_).c_str(), 1);
  }
  ~SupervisorTest() override { ::setenv("PATH", path_.c_str(), 1); }
  std::string told() const { return read_file(top_ + "/told").value_or(""); }

  const std::string path_ = std::getenv("PATH");
  const test::PrivateDirectory directory_;
  const std::string top_ = directory_.path();
  const Id brick_ = Id::random();
};

TEST_F(SupervisorTest, Systemd_BrickIsDown_ItsUnitIsEndedOnceItsVolumeIsNoMore) {
  Supervisor supervisor({.program = "", .log_dir = top_, .systemd = true});
  EXPECT_TRUE(supervisor.bring_down(brick_, std::nullopt, top_));
  EXPECT_EQ(told(), "");
  EXPECT_FALSE(supervisor.bring_down(brick_, std::nullopt, top_, /*for_good=*/true));
  const auto deadline = std::chrono::steady_clock::now() + 20s;
  while (!supervisor.bring_down(brick_, std::nullopt, top_, /*for_good=*/true)) {
    ASSERT_LT(std::chrono::steady_clock::now(), deadline);
    std::this_thread::sleep_for(1ms);
  }
  EXPECT_EQ(told(), "disable --now --no-block voldbrick@" + brick_.uuid() + ".service\n");
}

TEST_F(SupervisorTest, Fork_LogIsRotatedAgainBeforeTheBrickReopensIt_BothSucceedAndNothingIsLost) {
  const Supervisor supervisor({.program = "", .log_dir = top_, .systemd = false});
  std::ofstream(brick_log(top_, brick_)) << "line";
  const auto first = supervisor.rotate_log(brick_, top_), second = supervisor.rotate_log(brick_, top_);
  ASSERT_TRUE(first && second);
  EXPECT_EQ(read_file(*first).value_or("missing"), "line");
  EXPECT_EQ(read_file(*second).value_or("missing"), "");
}

TEST_F(SupervisorTest, Fork_BrickIsWantedAgainWhileItEnds_IsStartedWithoutAComplaint) {
  std::ofstream(top_ + "/brick") << "#!/bin/sh\ntrap '' TERM\ncd " << top_ << "\necho start >>told\n"
                                 << "while [ -e brick ] && [ ! -e end ]; do sleep 0.01; done\n";
  fs::permissions(top_ + "/brick", fs::perms::owner_all);
  Supervisor supervisor({.program = top_ + "/brick", .log_dir = top_, .systemd = false});
  ASSERT_TRUE(supervisor.keep_up(brick_, std::nullopt, top_, ""));
  ASSERT_TRUE(test::eventually([&] { return told() == "start\n"; }));
  ASSERT_FALSE(supervisor.bring_down(brick_, std::nullopt, top_));
  ASSERT_TRUE(supervisor.keep_up(brick_, std::nullopt, top_, ""));
  std::ofstream(top_ + "/end") << "now";
  std::string complaint;
  EXPECT_TRUE(test::eventually([&] {
    const auto up = supervisor.keep_up(brick_, std::nullopt, top_, "");
    if (told() == "start\nstart\n") return true;
    if (!up) complaint = up.error();
    return false;
  }));
  EXPECT_EQ(complaint, "");
}

TEST_F(SupervisorTest, Fork_BrickKeepsDying_IsStartedLessAndLessOften) {
  std::ofstream(top_ + "/brick") << "#!/bin/sh\nexit 7\n";
  fs::permissions(top_ + "/brick", fs::perms::owner_all);
  Supervisor supervisor({.program = top_ + "/brick", .log_dir = top_, .systemd = false});
  const auto deadline = std::chrono::steady_clock::now() + 20s;
  // Until it is said to be started, or not to be up; since when that was not said yet.
  const auto await = [&](bool started) {
    for (;;) {
      const int64_t before = boottime_ms();
      const auto up = supervisor.keep_up(brick_, std::nullopt, top_, "");
      EXPECT_TRUE(up || up.error().find("exited with status 7") != std::string::npos) << up.error();
      if (up.has_value() == started || std::chrono::steady_clock::now() > deadline) return before;
      std::this_thread::sleep_for(1ms);
    }
  };
  for (const int64_t delay_ms : {500, 1000}) {
    const int64_t dead = await(false);
    await(true);
    EXPECT_GE(boottime_ms() - dead, delay_ms);
  }
  EXPECT_LT(std::chrono::steady_clock::now(), deadline);
}

}  // namespace
}  // namespace voldfs::mgmt
