#include <fcntl.h>
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <functional>
#include <list>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/mount.h"
#include "tests/lib/seed.h"
#include "tests/lib/time_scale.h"
#include "tests/mount/content_stress.h"
#include "tests/mount/tree_stress.h"

// Random operations, a few seconds of them. By hand for as long as one likes, and again what went wrong:
//   VOLDFS_STRESS_SECONDS=120 VOLDFS_SEED=12345 mount_tests --gtest_filter='*Stress*'
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kSecondsDefault = 2;
constexpr int kStressWaitMs = 30'000;
constexpr uint32_t kStressUser = 1234;

// The options of each mount: operations go through them by turns.
struct Mounts {
  const char* name;
  std::vector<std::string> options;
  // Each mount also looks at everything all the time, and so has its kernel keep what is about to change.
  bool readers = false;
};

// Lists, looks up, opens and reads all that is there, until this goes. What it sees is of no account.
class Reader {
 public:
  explicit Reader(const fs::path& top)
      : thread_([this, top] {
          while (!stop_) read_below(top);
        }) {}
  ~Reader() {
    stop_ = true;
    thread_.join();
  }

 private:
  void read_below(const fs::path& dir) {
    std::error_code gone;
    for (auto entry = fs::directory_iterator(dir, gone); !stop_ && entry != fs::directory_iterator();
         entry.increment(gone)) {
      struct stat stat {};
      if (::lstat(entry->path().c_str(), &stat) != 0) continue;
      if (S_ISDIR(stat.st_mode)) read_below(entry->path());
      if (!S_ISREG(stat.st_mode)) continue;
      char bytes[4096];
      const unique_fd fd(::open(entry->path().c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
      if (fd && ::read(fd.get(), bytes, sizeof bytes) < 0) continue;
    }
  }

  std::atomic<bool> stop_ = false;
  std::thread thread_;
};

class Stress : public testing::TestWithParam<Mounts> {
 protected:
  explicit Stress(const std::vector<std::string>& brick_flags = {}) : volume_({kBricks, brick_flags}) {
    ::umask(022);
    for (const std::string& options : GetParam().options) mounts_.push_back(volume_.mount(options));
  }

  std::string how_to_repeat() const { return "repeat with VOLDFS_SEED=" + std::to_string(seed_) + "\n"; }

  using Around = std::function<void(size_t mount, const std::function<void()>& operation)>;
  void change_content(const Around& around = ContentStress::Options().around);
  void change_tree(const Around& around = TreeStress::Options().around);

  // Extends a test that has not met its fault yet, by kStressWaitMs at most. Some seeds need more operations.
  bool needs_more(std::chrono::steady_clock::time_point end) const {
    return !has_met_fault_() &&
           std::chrono::steady_clock::now() < end + std::chrono::milliseconds(kStressWaitMs) * time_scale();
  }

  // What the mounts do not show lies on the bricks: it must be right, and go with the files.
  void check_bricks() {
    check_offline();
    for (size_t i = 0; i < kBricks; i++) volume_.start_brick(i);
    const std::string mount = volume_.mount();
    for (const auto& entry : fs::directory_iterator(mount))
      EXPECT_NO_THROW(fs::remove_all(entry.path())) << how_to_repeat();
    for (size_t i = 0; i < kBricks; i++) {
      const fs::path brick = volume_.brick_path(i);
      // What a client does after its answer, and what was open, is done soon.
      EXPECT_TRUE(wait_until(kStressWaitMs, [&] { return left_in(brick).empty(); }))
          << how_to_repeat() << brick << " keeps " << left_in(brick) << "\n"
          << volume_.logs();
    }
  }

  void check_offline() {
    for (size_t i = 0; i < mounts_.size(); i++) volume_.unmount(i);
    volume_.stop_rebalance();
    std::vector<std::string> arguments{"--map=" + volume_.map_file().string()};
    for (size_t i = 0; i < kBricks; i++) {
      volume_.stop_brick(i);
      arguments.push_back(volume_.brick_path(i).string());
    }
    Process check("voldcheck", arguments, volume_.directory() / "voldcheck.log");
    ASSERT_TRUE(wait_until(kStressWaitMs, [&check] { return !check.is_running(); }));
    EXPECT_EQ(check.terminate(1000), 0) << how_to_repeat() << volume_.logs();
  }

  // What an empty volume's brick has that ought not to be there. Not directories: empty ones may stay on a brick that
  // was only on the way to something, until they are in the way themselves.
  static std::string left_in(const fs::path& brick) {
    std::string out;
    std::error_code error;  // the brick removes directories meanwhile
    for (fs::recursive_directory_iterator entry(brick), end; !error && entry != end; entry.increment(error)) {
      const std::string below = entry->path().lexically_relative(brick);
      const bool own = below.starts_with(".voldfs/");
      if (own && entry.depth() == 1 && below != ".voldfs/parked" && below != ".voldfs/open" && below != ".voldfs/txn")
        entry.disable_recursion_pending();
      if ((!own || entry.depth() > 1) && !entry->is_directory()) out += below + " ";
    }
    return error ? out + error.message() : out;
  }

  static constexpr size_t kBricks = 3;
  const uint64_t seed_ = begin_with_seed();
  std::chrono::milliseconds time_{environment("VOLDFS_STRESS_SECONDS", kSecondsDefault) * 1000};
  uint32_t other_user_ = kStressUser;
  std::function<bool()> has_met_fault_ = [] { return true; };
  MountedVolume volume_;
  std::vector<std::string> mounts_;
};

// One file after the other, each for a while, so that all bricks have some and states that last are left.
void Stress::change_content(const Around& around) {
  constexpr uint64_t kOperationsOfAFile = 1000;
  const auto end = std::chrono::steady_clock::now() + time_;
  uint64_t operations = 0;
  for (uint64_t file = 0;; file++) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
    if (file > 0 && left.count() <= 0 && !needs_more(end)) break;
    ContentStress::Options options;
    for (const std::string& mount : mounts_) options.paths.push_back(mount + "/f" + std::to_string(file));
    options.seed = seed_ + file;
    options.time = left.count() > 0 ? left : time_;
    options.operations_max = kOperationsOfAFile;
    options.around = around;
    ContentStress stress(options);
    ASSERT_EQ(stress.run(), "") << "repeat with VOLDFS_SEED=" << options.seed << "\n" << volume_.logs();
    operations += stress.operations();
  }
  RecordProperty("operations", static_cast<int>(operations));
  EXPECT_GT(operations, 0u);
}

void Stress::change_tree(const Around& around) {
  TreeStress::Options options;
  options.local = volume_.native() / "tree";
  ASSERT_EQ(::mkdir(options.local.c_str(), 0777), 0);
  ASSERT_EQ(::mkdir((mounts_[0] + "/tree").c_str(), 0777), 0);
  for (const std::string& mount : mounts_) options.mounts.push_back(mount + "/tree");
  options.seed = seed_;
  options.time = time_;
  options.needs_more = [this, end = std::chrono::steady_clock::now() + time_] { return needs_more(end); };
  options.other_user = other_user_;
  options.others_read = GetParam().readers;
  options.around = around;
  TreeStress stress(options);
  std::list<Reader> readers;
  if (GetParam().readers)
    for (const std::string& top : options.mounts) readers.emplace_back(top);
  ASSERT_EQ(stress.run(), "") << how_to_repeat() << volume_.logs();
  RecordProperty("operations", static_cast<int>(stress.operations()));
  EXPECT_GT(stress.operations(), 0u);
}

TEST_P(Stress, Content_ChangedAtRandom_IsWhatWasPutThere) {
  change_content();
  check_bricks();
}

TEST_P(Stress, Tree_ChangedAtRandom_IsAsOnTheLocalFileSystem) {
  change_tree();
  check_bricks();
}

// The same while bricks are killed, connections cut and mounts frozen: no mount shows what another has changed since.
class StressFault : public Stress {
 protected:
  static constexpr int kLeaseMs = 3'000;
  static constexpr uint64_t kOperationsOfAFault = 20;

  StressFault() : Stress({"--lease_ms=" + std::to_string(kLeaseMs)}) {
    time_ = std::max<std::chrono::milliseconds>(time_, std::chrono::milliseconds(2 * kLeaseMs) * time_scale());
  }

  // Nobody keeps a file that a mount passes through for writing, so that there is nothing to take back.
  bool pins_files() const { return GetParam().options.front().empty(); }
  // Of the bricks that run now. A restart or a new primary begins at 0.
  uint64_t count(const char* what) const {
    uint64_t sum = 0;
    for (size_t brick = 0; brick < kBricks; ++brick) sum += volume_.brick_status(brick)["leases"][what].get<uint64_t>();
    return sum;
  }
  Around with_kills_and_cuts() {
    return [this](size_t, const std::function<void()>& operation) {
      if (++operations_ % kOperationsOfAFault == 0) {
        const size_t brick = random_() % kBricks;
        recalls_ += count("recalls");
        if (operations_ / kOperationsOfAFault % 2 == 0) {
          volume_.cut_connections(brick);
        } else {
          volume_.kill_brick(brick);
          volume_.start_brick(brick);
        }
      }
      operation();
    };
  }
  // All mounts but the operation's own are frozen while it is carried out, until one has had to wait for the end of
  // their leases; and so again after a while.
  Around with_frozen_mounts() {
    return [this](size_t own, const std::function<void()>& operation) {
      if (++operations_ % kOperationsOfAFault != 0) return operation();
      const uint64_t before = count("expiries");
      signal_all_but(own, SIGSTOP);
      operation();
      signal_all_but(own, SIGCONT);
      if (count("expiries") > before) {
        ++expiries_;
      } else {
        --operations_;
      }
    };
  }
  void signal_all_but(size_t own, int signal) {
    for (size_t mount = 0; mount < mounts_.size(); ++mount)
      EXPECT_TRUE(mount == own || ::kill(volume_.client(mount).pid(), signal) == 0);
  }

  std::mt19937_64 random_{seed_};
  uint64_t operations_ = 0, recalls_ = 0, expiries_ = 0;
};

TEST_P(StressFault, Content_BricksKilledAndCutOff_IsWhatWasPutThere) {
  has_met_fault_ = [this] { return recalls_ > 0 || pins_files(); };
  change_content(with_kills_and_cuts());
  EXPECT_TRUE(has_met_fault_());
}

TEST_P(StressFault, Tree_BricksKilledAndCutOff_IsAsOnTheLocalFileSystem) {
  has_met_fault_ = [this] { return recalls_ > 0; };
  change_tree(with_kills_and_cuts());
  EXPECT_TRUE(has_met_fault_());
}

TEST_P(StressFault, Content_OthersFrozen_IsWhatWasPutThere) {
  has_met_fault_ = [this] { return expiries_ > 0 || pins_files(); };
  change_content(with_frozen_mounts());
  EXPECT_TRUE(has_met_fault_());
}

TEST_P(StressFault, Tree_OthersFrozen_IsAsOnTheLocalFileSystem) {
  other_user_ = 0;  // his process would close the readers' files as it ends, and wait for their mounts
  has_met_fault_ = [this] { return expiries_ > 0; };
  change_tree(with_frozen_mounts());
  EXPECT_TRUE(has_met_fault_());
}

// With the kernel's own access to the bricks' files, through the daemon on their host, and as from another host.
constexpr const char* kLocal = "";
constexpr const char* kDaemon = "passthrough=off";
constexpr const char* kOverTcp = "transport=tcp";
const Mounts kMounts[] = {
    {"Local", {kLocal}},
    {"Daemon", {kDaemon}},
    {"Tcp", {kOverTcp}},
    {"TwoLocal", {kLocal, kLocal}},
    {"TwoTcp", {kOverTcp, kOverTcp}},
    {"LocalAndTcp", {kLocal, kOverTcp}},
    {"DaemonLocalAndTcp", {kDaemon, kLocal, kOverTcp}},
    {"TwoWithReaders", {kLocal, kOverTcp}, true},
    {"Ten", {kLocal, kOverTcp, kLocal, kOverTcp, kDaemon, kOverTcp, kLocal, kOverTcp, kDaemon, kOverTcp}},
    {"TenWithReaders", {kLocal, kOverTcp, kLocal, kOverTcp, kDaemon, kOverTcp, kLocal, kOverTcp, kDaemon, kOverTcp}, true}};
const Mounts kUnderFaults[] = {
    {"Two", {kDaemon, kOverTcp}, true},
    {"TwoWithLocal", {kLocal, kOverTcp}, true},
    {"Ten", {kDaemon, kOverTcp, kDaemon, kOverTcp, kDaemon, kOverTcp, kDaemon, kOverTcp, kDaemon, kOverTcp}, true},
    {"TenWithLocal", {kLocal, kOverTcp, kLocal, kOverTcp, kDaemon, kOverTcp, kLocal, kOverTcp, kDaemon, kOverTcp}, true}};

std::string name_of(const testing::TestParamInfo<Mounts>& info) { return info.param.name; }
INSTANTIATE_TEST_SUITE_P(All, Stress, testing::ValuesIn(kMounts), name_of);
INSTANTIATE_TEST_SUITE_P(All, StressFault, testing::ValuesIn(kUnderFaults), name_of);

}  // namespace
}  // namespace voldfs::test
