#include <fcntl.h>
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>
#include <sstream>
#include <thread>

#include "brick/base/status/metrics_server.h"
#include "tests/lib/eventually.h"
#include "tests/lib/managed_volume.h"

// The field's second note, step by step: every management daemon is dead, and everything but changes goes on; then they
// are back, and nobody has noticed.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;
using testing::HasSubstr;

constexpr auto kReadMax = std::chrono::seconds(4);  // of a loaded machine; a second otherwise

// An application that writes, reads back and syncs all the time, in a process of its own; whatever fails is its exit
// status.
class Application {
 public:
  explicit Application(const fs::path& directory) : pid_(::fork()) {
    if (pid_ != 0) return;
    for (int i = 0;; ++i) {
      const std::string path = directory / ("app" + std::to_string(i % 50)), text = std::to_string(i);
      const int fd = ::open(path.c_str(), O_CREAT | O_RDWR | O_TRUNC, 0600);
      char back[16] = {};
      if (fd < 0 || ::write(fd, text.data(), text.size()) != static_cast<ssize_t>(text.size()) || ::fsync(fd) != 0)
        ::_exit(errno);
      if (::pread(fd, back, sizeof back, 0) != static_cast<ssize_t>(text.size()) || back != text || ::close(fd) != 0)
        ::_exit(errno ? errno : 200);
    }
  }
  ~Application() { static_cast<void>(end()); }
  // 0: it was at work until now, without an error.
  int end() {
    if (pid_ <= 0) return 0;
    int status = 0;
    if (::waitpid(pid_, &status, WNOHANG) == 0) {
      ::kill(pid_, SIGKILL);
      ::waitpid(pid_, nullptr, 0);
      status = 0;
    }
    pid_ = -1;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 0;
  }

 private:
  pid_t pid_;
};

size_t files_on(const fs::path& brick) {
  size_t count = 0;
  for (const auto& entry : fs::directory_iterator(brick)) count += entry.path().filename().string().starts_with("file");
  return count;
}

class WithoutManagementFault : public ManagedVolume {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(ManagedVolume::SetUp());
    make_and_mount();
  }
  void kill_all_daemons() {
    for (Node& node : nodes_) kill_node(node);
  }
};

TEST_F(WithoutManagementFault, FieldNotes_InputAndOutputAndReads_GoOn) {
  const pid_t before[] = {pid(0), pid(1)};
  ASSERT_TRUE(before[0] && before[1]);
  Application application(mnt_);
  kill_all_daemons();

  EXPECT_EQ(shell("touch " + mnt_.string() + "/file{1..100}").code, 0);
  const Output listed = shell("ls " + mnt_.string() + " | grep -c ^file");
  EXPECT_EQ(listed.out, "100\n") << listed;
  const Output df = shell("df " + mnt_.string());
  EXPECT_EQ(df.code, 0) << df;
  EXPECT_THAT(df.out, HasSubstr(mnt_.string()));
  EXPECT_GT(files_on(brick(0, "vol")), 20u);
  EXPECT_EQ(files_on(brick(0, "vol")) + files_on(brick(1, "vol")), 100u);

  // Every verb that only reads answers, and says how it knows.
  const std::pair<std::vector<std::string>, std::string> reads[] = {
      {{"volume", "info", "vol"}, "Status: Started"},
      {{"volume", "list"}, "vol"},
      {{"volume", "status", "vol"}, " Y "},
      {{"volume", "get", "vol", "all"}, "client.on-brick-down"},
      {{"peer", "status"}, "127.0.0.3"},
      {{"pool", "list"}, "127.0.0.3"},
      {{"get-state"}, "\"online\": true"},
      {{"volume", "map", "vol"}, "layouts"}};
  for (const auto& [arguments, wanted] : reads) {
    const Output read = ctl(nodes_[0], arguments);
    EXPECT_EQ(read.code, 3) << arguments[1] << read;
    EXPECT_THAT(read.out, HasSubstr(wanted)) << read;
    EXPECT_THAT(read.err, HasSubstr("voldmgmt is not running")) << read;
    EXPECT_TRUE(in_time(read.took, kReadMax)) << arguments[1];
  }
  // And every one that changes says at once that it cannot.
  const Output change = ctl(nodes_[0], {"volume", "stop", "vol"});
  EXPECT_EQ(change.code, 1);
  EXPECT_THAT(change.err, HasSubstr("Nothing was changed"));
  EXPECT_TRUE(in_time(change.took, kReadMax));

  // The daemons find the bricks that run, and adopt them.
  for (size_t node = 0; node < 2; ++node) start_node(nodes_[node]);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return ctl(nodes_[0], {"volume", "status", "vol"}).code == 0; }));
  EXPECT_EQ(pid(0), before[0]);
  EXPECT_EQ(pid(1), before[1]);
  EXPECT_EQ(application.end(), 0);
  run(nodes_[1], {"volume", "set", "vol", "user.back", "yes"});
}

TEST_F(WithoutManagementFault, NewMount_CacheOrMapPort_Works) {
  std::ofstream(mnt_ / "hello") << "hello";
  kill_all_daemons();
  const fs::path again = mount("vol");
  EXPECT_EQ(read_text(again / "hello"), "hello");
  // A machine that has never seen the volume: the map comes from a brick, at its node's map port.
  const fs::path fresh = mount("vol", "", "empty-cache");
  EXPECT_EQ(read_text(fresh / "hello"), "hello");
  EXPECT_TRUE(fs::exists(top_ + "/empty-cache/vol.json"));
  // And from the second server, where the first one's bricks are down.
  ::kill(pid(0), SIGKILL);
  const fs::path where = top_ + "/other";
  fs::create_directories(where);
  const Output mounted = try_mount("127.0.0.2,127.0.0.3:/vol", where, access("vol", "cache3"));
  EXPECT_EQ(mounted.code, 0) << mounted;
  EXPECT_TRUE(fs::exists(top_ + "/cache3/vol.json"));
  EXPECT_EQ(shell("umount " + where.string()).code, 0);
}

TEST_F(WithoutManagementFault, KilledBrick_StartedByHand_MountsGoOn) {
  Application application(mnt_);
  kill_all_daemons();
  const pid_t before = pid(0);
  ::kill(before, SIGKILL);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return pid(0) == 0; }));
  const Output down = ctl(nodes_[1], {"volume", "status", "vol"});
  EXPECT_THAT(down.out, HasSubstr(" N ")) << down;
  EXPECT_THAT(down.out, HasSubstr(" Y ")) << down;
  // As the manual page says.
  const Output started = ctl(nodes_[0], {"brick", "start", brick(0, "vol"), "--conf-dir=" + nodes_[0].conf()});
  EXPECT_EQ(started.code, 0) << started;
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return pid(0) != 0 && pid(0) != before; }));
  for (int i = 0; i < 20; ++i) std::ofstream(mnt_ / ("after" + std::to_string(i))) << "x";
  EXPECT_EQ(shell("ls " + mnt_.string() + " | grep -c ^after").out, "20\n");
  EXPECT_EQ(application.end(), 0);
  // Not twice.
  const Output twice = ctl(nodes_[0], {"brick", "start", brick(0, "vol"), "--conf-dir=" + nodes_[0].conf()});
  EXPECT_EQ(twice.code, 0);
  EXPECT_THAT(twice.out, HasSubstr("is already running"));
}

// A process that was killed may take a while to end, and has the brick until then.
TEST_F(WithoutManagementFault, DyingBrick_StartedByHand_IsServedAgain) {
  kill_all_daemons();
  const pid_t before = pid(0);
  ::kill(before, SIGSTOP);
  auto starting = std::async(std::launch::async, [this] {
    return ctl(nodes_[0], {"brick", "start", brick(0, "vol"), "--conf-dir=" + nodes_[0].conf()});
  });
  EXPECT_EQ(starting.wait_for(std::chrono::milliseconds(300)), std::future_status::timeout);
  ::kill(before, SIGKILL);
  const Output started = starting.get();
  EXPECT_EQ(started.code, 0) << started;
  EXPECT_THAT(started.out, HasSubstr("has started"));
  EXPECT_NE(pid(0), before);
  EXPECT_NE(pid(0), 0);
}

TEST_F(WithoutManagementFault, OptionsSet_HoldForRestartedBricksAndNewMounts) {
  const std::string name = name_on(1);
  run(nodes_[0], {"volume", "set", "vol", "brick.log-level", "debug", "client.on-brick-down", "error"});
  for (size_t node = 0; node < 2; ++node) {
    ASSERT_TRUE(wait_until(kDeadlineMs, [&] {
      return read_text(brick(node, "vol") / ".voldfs/map.json").find("on-brick-down") != std::string::npos;
    }));
  }
  kill_all_daemons();
  const fs::path log = nodes_[0].dir + "/log/brick-" + brick_id(0, "vol") + ".log";
  fs::remove(log);
  ::kill(pid(0), SIGKILL);
  const Output started = ctl(nodes_[0], {"brick", "start", brick(0, "vol"), "--conf-dir=" + nodes_[0].conf()});
  EXPECT_EQ(started.code, 0) << started;
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    return read_text(log).find("log_level level=debug") != std::string::npos;
  })) << read_text(log);
  const fs::path fresh = mount("vol", "", "empty-cache");
  ::kill(pid(1), SIGKILL);
  // By default it would wait for the brick.
  const Output failed = shell("timeout --signal=KILL 30 touch " + (fresh / name).string());
  EXPECT_THAT(failed.err, HasSubstr("Input/output error")) << failed;
}

// What monitoring reads, from the bricks and mounts themselves.
TEST_F(WithoutManagementFault, Metrics_OfBricksAndMounts_AreThereByClient) {
  kill_all_daemons();
  const fs::path other = mount("vol", "", "other");
  const std::string data(100'000, 'd');
  for (int i = 0; i < 20; ++i) std::ofstream(mnt_ / ("file" + std::to_string(i))) << data;
  std::ifstream(other / "file0").get();
  std::map<std::string, std::string> texts;  // by "brick" and "mount"
  size_t bricks = 0, mounts = 0;
  for (const std::string& name : metrics_servers()) {
    const auto text = read_metrics(name, 10'000);
    ASSERT_TRUE(text) << name;
    bricks += name.starts_with("voldfs/brick/");
    mounts += name.starts_with("voldfs/mount/");
    texts[name.substr(7, 5)] += *text;
  }
  EXPECT_EQ(bricks, 2u);
  EXPECT_EQ(mounts, 2u);
  // The sum of a metric's samples, by its label `client`.
  const auto by_client = [&](const std::string& metric) {
    std::map<std::string, double> sums;
    std::istringstream lines(texts["brick"]);
    for (std::string line; std::getline(lines, line);) {
      const size_t at = line.find("client=\"");
      if (line.starts_with(metric + "{") && at != std::string::npos)
        sums[line.substr(at + 8, line.find('"', at + 8) - at - 8)] += std::stod(line.substr(line.rfind(' ')));
    }
    return sums;
  };
  const auto requests = by_client("voldfs_brick_client_requests_total");
  EXPECT_GE(std::ranges::count_if(requests, [](const auto& client) { return client.second > 0; }), 2) << texts["brick"];
  EXPECT_EQ(by_client("voldfs_brick_client_received_bytes_total").size(), requests.size());
  const auto times = by_client("voldfs_brick_client_microseconds_total");
  EXPECT_GE(std::ranges::count_if(times, [](const auto& client) { return client.second > 0; }), 2) << texts["brick"];
  EXPECT_THAT(texts["brick"], HasSubstr("voldfs_brick_free_bytes{"));
  EXPECT_THAT(texts["brick"], HasSubstr("voldfs_brick_recalls_total{"));
  EXPECT_THAT(texts["mount"], HasSubstr("voldfs_mount_operation_microseconds_count{"));
  EXPECT_THAT(texts["mount"], HasSubstr("voldfs_mount_round_trips_total{"));
  EXPECT_THAT(texts["mount"], HasSubstr("voldfs_mount_passthrough_opens_total{"));
  EXPECT_THAT(texts["mount"], HasSubstr("voldfs_mount_passthrough_files{"));
}

TEST_F(WithoutManagementFault, CutConnections_ComeBack) {
  // Not the unix socket, which only the host's own mounts have.
  for (size_t node = 0; node < 2; ++node) fs::remove(nodes_[node].dir + "/run/" + brick_id(node, "vol") + ".socket");
  const fs::path mnt = mount("vol");
  Application application(mnt);
  kill_all_daemons();
  for (int round = 0; round < 3; ++round) {
    const size_t written = files_on(brick(0, "vol"));
    const Output cut = shell("ss -Kt dport = :24200");
    EXPECT_THAT(cut.out, HasSubstr(":24200")) << cut;
    EXPECT_EQ(shell("touch " + mnt.string() + "/file" + std::to_string(round) + "{1..20}").code, 0);
    EXPECT_GT(files_on(brick(0, "vol")), written);
  }
  EXPECT_EQ(application.end(), 0);
}

}  // namespace
}  // namespace voldfs::test
