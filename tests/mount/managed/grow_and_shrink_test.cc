#include <gmock/gmock.h>
#include <signal.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <iostream>
#include <nlohmann/json.hpp>
#include <random>
#include <string>
#include <thread>

#include "brick/base/disk/brick_processes.h"
#include "tests/lib/eventually.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"
#include "tests/lib/seed.h"

// On the quick start's cluster a brick is added, the volume is rebalanced, and the first brick is removed. Meanwhile
// workloads run in one mount, a second mount appends and reads, and bricks are killed.
namespace voldfs::test {
namespace {

class GrowAndShrinkFault : public testing::Test {
 protected:
  // `workloads`: arguments of tests/workloads/run. `kills`: of bricks, in each of the two tasks.
  void play(const std::string& workloads, int kills) {
    ASSERT_NO_FATAL_FAILURE(set_up_cluster());
    const std::string sums =
        "cd mnt/kept; find . -type f | sort | xargs md5sum; find . -printf '%p %i %n %T@\\n' | sort";
    const std::string before = must(sums);
    auto working = repeat(source_ + "/tests/workloads/run --in=" + root_ + "/mnt --root=" + root_ + " " + workloads);
    auto appending = repeat("cd second; for f in log*; do echo line >> $f; done; diff -r kept ../reference");

    must("voldctl volume add-brick vol 127.0.0.3:" + root_ + "/brick3 force");
    must_eventually("voldctl -y volume rebalance vol start");
    finish_task(kills);
    EXPECT_NE(must("find brick3/kept -type f -size +0"), "");
    const std::string removal = "voldctl -y volume remove-brick vol 127.0.0.2:" + root_ + "/brick1 ";
    must_eventually(removal + "start");
    finish_task(kills);
    must_eventually(removal + "commit");
    EXPECT_TRUE(eventually([&] { return !process_of_brick(root_ + "/brick1"); }));

    is_over_ = true;
    working.get();
    const int rounds = appending.get();
    EXPECT_EQ(must("cat mnt/log* | wc -l"), std::to_string(rounds * kLogs) + "\n");
    EXPECT_EQ(must(sums), before);
    EXPECT_EQ(must("find brick1 -name .voldfs -prune -o -type f -print"), "");
    must_eventually("umount second");
    must_eventually("umount mnt");
    must("voldctl -y volume stop vol; " + std::string(VOLDFS_BINARY_DIR) + "/voldcheck brick2 brick3");
  }

 private:
  static constexpr int kLogs = 12, kTaskMs = 150'000;

  // Prints what takes long, because a test that runs out of time is killed without a word.
  Output in_root(const std::string& line) const {
    Output output = shell("cd " + root_ + "; . ./env; set -e; " + line);
    if (output.took > std::chrono::seconds(5)) std::cout << output.took.count() << " ms: " << line << std::endl;
    return output;
  }
  std::string must(const std::string& line) const {
    const Output output = in_root(line);
    EXPECT_EQ(output.code, 0) << line << "\n" << output;
    return output.out;
  }
  // A command is refused while a brick is down.
  void must_eventually(const std::string& line) const {
    Output output;
    EXPECT_TRUE(wait_until(kTaskMs, [&] { return (output = in_root(line)).code == 0; })) << line << "\n" << output;
  }

  void set_up_cluster() const {
    const std::string build = std::filesystem::path(VOLDFS_BINARY_DIR).parent_path();
    const Output up = shell(source_ + "/tools/quickstart --root=" + root_ + " --build=" + build);
    ASSERT_EQ(up.code, 0) << up;
    must("mkdir second reference; mount -t voldfs -o transport=tcp,log-file=" + root_ + "/second.log " + root_ +
         "/node1/var/maps/vol.json second; for d in $(seq 8); do mkdir reference/$d; for f in $(seq 25); do "
         "head -c $((f * d * 999)) /dev/urandom > reference/$d/$f; done; done; ln reference/1/1 reference/2/link; "
         "cp -a reference second/kept; for i in $(seq " +
         std::to_string(kLogs) + "); do : > second/log$i; done");
  }

  // Runs the line again and again until the test is over, or the line fails. Returns how often it has succeeded.
  std::future<int> repeat(const std::string& line) const {
    return std::async(std::launch::async, [this, line] {
      int rounds = 0;
      for (bool is_last = false; !is_last; ++rounds) {
        is_last = is_over_;
        const Output output = in_root(line);
        EXPECT_EQ(output.code, 0) << line << "\n" << output;
        if (output.code != 0) break;
      }
      return rounds;
    });
  }

  // Kills bricks at random instants, which voldmgmt starts again, and waits for the end of the task.
  void finish_task(int kills) {
    for (int i = 0; i < kills; ++i) {
      std::this_thread::sleep_for(std::chrono::milliseconds(random_() % 700));
      const std::string brick = root_ + "/brick" + std::to_string(1 + random_() % 3);
      std::optional<pid_t> server;
      ASSERT_TRUE(wait_until(kTaskMs, [&] { return (server = process_of_brick(brick)).has_value(); })) << brick;
      ::kill(*server, SIGKILL);
    }
    const Output output = in_root("voldctl --json volume rebalance vol status --watch");
    const nlohmann::json status = output.json();  // nothing may throw while the workloads run
    EXPECT_TRUE(status.contains("task") && status["task"]["state"] == "completed") << output;
  }

  const std::string source_ = VOLDFS_SOURCE_DIR;
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no test changes the environment
  const std::string root_ = std::string(std::getenv("VOLDFS_TEST_SANDBOX")) + "/q";
  std::mt19937_64 random_{begin_with_seed()};
  std::atomic<bool> is_over_ = false;
};

class GrowAndShrinkFaultSlow : public GrowAndShrinkFault {};

TEST_F(GrowAndShrinkFault, OneWorkloadAndAKillInEachTask_EveryResultIsRight) { play("sqlite", 1); }

TEST_F(GrowAndShrinkFaultSlow, AllWorkloadsAndManyKills_EveryResultIsRight) { play("", 6); }

}  // namespace
}  // namespace voldfs::test
