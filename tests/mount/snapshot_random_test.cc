#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <fstream>
#include <future>
#include <random>
#include <thread>

#include "brick/base/mutex.h"
#include "tests/lib/eventually.h"
#include "tests/lib/seed.h"
#include "tests/mount/churn.h"
#include "tests/mount/snapshot_servers.h"

// Random work from two mounts, while snapshots come and go and servers fail. Each call is repeated in a local twin. A
// snapshot must equal the twin at some instant while it was being taken, and must never change. The seed decides the
// volume, the calls and the faults, but not how they interleave.
namespace voldfs::test {
namespace {

// A thread that churns one directory. It slows down soon after each hurry(), so that a long wait costs little.
class ChurnLane {
 public:
  ChurnLane(std::vector<std::filesystem::path> roots, uint64_t seed, const std::filesystem::path& twin)
      : twin_(twin), churn_(std::move(roots), seed, twin) {
    churn_.is_excused = [this] { return is_excused_.load(); };
    churn_.after_call = [this]() REQUIRES(mutex_) {
      if (!std::exchange(was_watched_, is_watched_.load())) return;
      states_.push_back(state());
    };
    thread_ = std::jthread([this](const std::stop_token& stop) {
      while (!stop.stop_requested()) {
        const int step = steps_++;
        std::this_thread::sleep_for(std::chrono::milliseconds(std::min(step, kBurstSteps)));
        if (step < kBurstSteps || step % kBurstSteps == 0) work(1);
      }
    });
  }
  ~ChurnLane() {
    thread_ = {};
    churn_.close_files();
    std::ofstream(twin_.string() + ".log", std::ios::app) << churn_.history();
  }
  ChurnLane(const ChurnLane&) = delete;
  ChurnLane& operator=(const ChurnLane&) = delete;

  NativeLock<LockLevel::kUnordered> pause() { return NativeLock<LockLevel::kUnordered>(mutex_); }
  void work(size_t steps) {
    const MutexLock paused(mutex_);
    churn_.run(steps);
  }
  void hurry(const std::string& occasion) {
    const MutexLock paused(mutex_);
    churn_.note(occasion);
    steps_ = 0;
  }
  void excuse() { is_excused_ = true; }  // from now on the volume may differ from the twin

  Manifest state() const { return without_stamps(manifest_of(twin_)); }  // REQUIRES: it is paused
  void begin_watch() {
    const MutexLock paused(mutex_);
    states_ = {state()};
    is_watched_ = was_watched_ = true;
  }
  void end_watch() { is_watched_ = false; }
  // Each state during the watch, and that after the call which was under way at its end.
  std::vector<Manifest> watched_states() {
    const MutexLock paused(mutex_);
    return std::exchange(states_, {});
  }

 private:
  static constexpr int kBurstSteps = 15;

  const std::filesystem::path twin_;
  std::atomic<bool> is_excused_ = false, is_watched_ = false;
  std::atomic<int> steps_ = 0;
  // It is held during calls on the mounts. The test pauses both lanes at once, always in the same order.
  Mutex<LockLevel::kUnordered> mutex_;
  Churn churn_ GUARDED_BY(mutex_);
  bool was_watched_ GUARDED_BY(mutex_) = false;
  std::vector<Manifest> states_ GUARDED_BY(mutex_);
  std::jthread thread_;
};

class SnapshotTrial {
 public:
  explicit SnapshotTrial(uint64_t seed) : random_(seed), servers_(volume_of(seed)) {}

  void run() {
    start_lanes();
    for (ChurnLane& lane : lanes_) lane.work(80);
    take_at_rest();
    std::vector faults{Fault::kKill, Fault::kPowerCut, Fault::kBlackout,
                       volume().is_replicated() && below(3) != 0 ? Fault::kNewDisk : Fault::kStop};
    std::ranges::shuffle(faults, random_);
    faults.pop_back();
    const size_t growth = below(faults.size());
    for (size_t i = 0; i < faults.size() && !testing::Test::HasFailure(); ++i) {
      if (i == growth) {
        tell("add a brick");
        servers_.grow();
      }
      play_round(faults[i]);
    }
    if (!testing::Test::HasFailure()) finish();
  }

 private:
  using Clock = std::chrono::steady_clock;
  using Server = SnapshotServers::Server;
  enum class Fault : uint8_t { kNone, kStop, kKill, kPowerCut, kBlackout, kNewDisk };
  static constexpr std::array kFaultNames{"no fault", "stop", "kill", "power cut", "blackout", "new disk"};
  static constexpr std::array kLanes{"left", "right"};
  static constexpr size_t kKeptMax = 4;

  struct Kept {
    std::string name;
    std::array<Manifest, kLanes.size()> copies{};
  };

  static SnapshotServers::Options volume_of(uint64_t seed) {
    const size_t kind = seed % 3;
    const char* const file_system = std::array{"ext4", "xfs", "btrfs"}[seed / 3 % 3];
    fmt::print(stderr, "seed {}: {} on {}\n", seed, std::array{"plain", "replica 3", "arbiter"}[kind], file_system);
    return {kind == 0 ? 2U : 1U, std::array{Replicas::kNone, Replicas::kThree, Replicas::kArbiter}[kind], file_system};
  }

  MountedVolume& volume() { return servers_.volume(); }
  SnapshotSite& site() { return servers_.site(); }
  size_t below(size_t limit) { return random_() % limit; }
  std::string next_name() { return fmt::format("s{}", ++names_); }
  void tell(const std::string& event) {
    fmt::print(stderr, "{:6} ms: {}\n", (Clock::now() - begun_) / std::chrono::milliseconds(1), event);
    for (ChurnLane& lane : lanes_) lane.hurry(event);
  }
  void work() {
    for (ChurnLane& lane : lanes_) lane.work(10);
  }

  // The twins begin as copies of what the volume has. Each lane has two mounts of its own: while the kernel runs a
  // rename, it answers ESTALE for any directory that another mount has moved (__d_unalias).
  void start_lanes() {
    lanes_.clear();
    mounts_.clear();
    for (const char* name : kLanes) {
      const std::filesystem::path one = mounts_.emplace_back(volume()).path();
      const std::filesystem::path two = mounts_.emplace_back(volume()).path();
      const std::filesystem::path twin = volume().directory() / name;
      servers_.run(fmt::format("mkdir -p {0}; rm -rf {1}; cp -a {0} {1}", (one / name).string(), twin.string()));
      lanes_.emplace_back(std::vector{one / name, two / name}, random_(), twin);
    }
  }

  void play_round(Fault fault) {
    work();
    if (below(3) == 0) take_at_rest();
    else take(Fault::kNone);
    work();
    switch (below(3)) {
      case 0: take(fault); break;
      case 1: remove(fault); break;
      default: suffer(fault, "work", std::chrono::milliseconds(100), [](const std::stop_token&) {});
    }
    has_lost_changes_ |= is_lossy(fault);
    if (is_lossy(fault)) start_lanes();
    while (kept_.size() > 2 + below(kKeptMax - 1) && !testing::Test::HasFailure()) remove(Fault::kNone);
    if (!kept_.empty()) check(kept_[below(kept_.size())]);
  }

  void finish() {
    for (const Kept& kept : kept_) check(kept);
    while (!kept_.empty() && !testing::Test::HasFailure()) remove(Fault::kNone);
    tell("the end");
    {
      const std::array paused{lanes_[0].pause(), lanes_[1].pause()};
      read_live();
    }
    lanes_.clear();
    servers_.await_rebalance();
    EXPECT_TRUE(site().list().snapshots.empty());
    // That ends the attempts which a fault has left undecided, as the agent would after a while.
    site().remove(site().take("last").name);
    EXPECT_TRUE(eventually([&] { return site().layers().empty(); })) << testing::PrintToString(site().layers());
    check_bricks();
  }

  // With or without snapshots, a brick that loses removals in a power cut keeps what no name leads to any more.
  // And a renamed directory stays under its old path while something else has the new one (move_directory).
  void check_bricks() {
    mounts_.clear();
    int errors = volume().check_bricks();
    std::ifstream findings(volume().directory() / "voldcheck.log");
    for (std::string line; std::getline(findings, line);) {
      if (has_lost_changes_ && (line.starts_with("error no-home ") || line.starts_with("error orphan "))) --errors;
      if (line.ends_with(" is on its home brick, but not in the parent directory that its record specifies")) --errors;
    }
    EXPECT_EQ(errors, 0);
  }

  bool is_lossy(Fault fault) {
    return fault == Fault::kBlackout || (fault == Fault::kPowerCut && !volume().is_replicated());
  }

  // The fault strikes within `span` of the start of `act`. Returns when the volume has recovered.
  void suffer(Fault fault, const std::string& what, Clock::duration span,
              const std::function<void(const std::stop_token&)>& act) {
    if (fault == Fault::kNone) {
      tell(what);
      return act({});
    }
    const std::vector<Server> all = servers_.all();
    const Server victim = below(4) == 0 ? all[below(all.size())] : servers_.primary(below(servers_.bricks()));
    tell(fmt::format("{}; {} at {}", what, kFaultNames.at(static_cast<size_t>(fault)),
                     servers_.disk(victim).filename().string()));
    std::jthread actor(act);
    std::this_thread::sleep_for(span * below(100) / 100);
    if (is_lossy(fault)) std::ranges::for_each(lanes_, &ChurnLane::excuse);
    switch (fault) {
      case Fault::kStop: servers_.stop(victim); break;
      case Fault::kPowerCut: servers_.cut_power({victim}, below(2) == 0); break;
      case Fault::kBlackout: servers_.cut_power(all, below(2) == 0); break;
      case Fault::kNewDisk: servers_.replace_disk(victim); break;
      default: servers_.kill(victim);
    }
    if (is_lossy(fault)) actor = {};                             // the twins know nothing of the time after it
    else if (volume().is_replicated() && below(2) == 0) work();  // which the victim misses
    servers_.restore();
  }

  // Files are open meanwhile, and writes gathered. Here the times and link counts are known too.
  void take_at_rest() {
    const std::string name = next_name();
    tell("take " + name + " at rest");
    const std::array paused{lanes_[0].pause(), lanes_[1].pause()};
    const auto begun = Clock::now();
    site().take(name);
    taking_time_ = std::min(taking_time_, Clock::now() - begun);
    kept_.push_back({name, read_live()});
  }

  void take(Fault fault) {
    const std::string name = next_name();
    const auto client = site().connect();
    Explained<voldfs::Snapshot> taken;
    std::ranges::for_each(lanes_, &ChurnLane::begin_watch);
    suffer(fault, "take " + name, taking_time_, [&](const std::stop_token& stop) {
      taken = dht::take_snapshot(*client, {.name = name, .has_timestamp = false, .stop = stop});
      std::ranges::for_each(lanes_, &ChurnLane::end_watch);
    });
    ASSERT_TRUE(taken || fault != Fault::kNone) << taken.error();
    if (!taken) tell(taken.error());
    const bool is_listed = site().list().find(name) != nullptr;
    ASSERT_TRUE(is_listed == taken.has_value() || (!taken && taken.error().find("unknown") != std::string::npos));
    if (!is_listed) return;

    Kept& kept = kept_.emplace_back(Kept{name});
    for (size_t i = 0; i < kLanes.size(); ++i) {
      kept.copies[i] = manifest_of(mounts_[2 * i].snapshot(name) / kLanes[i]);
      const Manifest found = without_stamps(kept.copies[i]);
      const std::vector<Manifest> states = lanes_[i].watched_states();
      if (std::ranges::find(states, found) != states.end()) continue;
      const auto nearest =
          std::ranges::min_element(states, {}, [&](auto& each) { return mismatches(found, each).size(); });
      ADD_FAILURE() << fmt::format("{}/{} is none of {} states. The nearest is number {}:\n{}", name, kLanes[i],
                                   states.size(), nearest - states.begin(), mismatches(found, *nearest));
    }
  }

  void remove(Fault fault) {
    if (kept_.empty()) return;
    const size_t index = below(kept_.size());
    const std::string name = kept_[index].name;
    const auto client = site().connect();
    Explained<void> deleted;
    suffer(fault, fmt::format("delete {}, number {} of {}", name, index + 1, kept_.size()),
           std::chrono::milliseconds(4 << below(7)),
           [&](const std::stop_token&) { deleted = dht::delete_snapshot(*client, name); });
    ASSERT_TRUE(deleted || fault != Fault::kNone) << deleted.error();
    if (site().list().find(name) != nullptr) {
      EXPECT_FALSE(deleted) << name << " is back";
      return check(kept_[index]);
    }
    kept_.erase(kept_.begin() + static_cast<ptrdiff_t>(index));
    if (index > 0) check(kept_[index - 1]);  // which inherits the records
  }

  void check(const Kept& kept) {
    const FreshMount mount(volume());
    tell("check " + kept.name);
    for (size_t i = 0; i < kLanes.size(); ++i)
      EXPECT_EQ(mismatches(manifest_of(mount.snapshot(kept.name) / kLanes[i]), kept.copies[i]), "")
          << kept.name << "/" << kLanes[i];
  }

  // REQUIRES: the lanes are paused.
  std::array<Manifest, kLanes.size()> read_live() {
    const FreshMount mount(volume());
    std::array<Manifest, kLanes.size()> live;
    for (size_t i = 0; i < kLanes.size(); ++i) {
      live[i] = manifest_of(mount.path() / kLanes[i]);
      EXPECT_EQ(mismatches(without_stamps(live[i]), lanes_[i].state()), "") << "the live " << kLanes[i];
    }
    return live;
  }

  const Clock::time_point begun_ = Clock::now();
  std::mt19937_64 random_;
  SnapshotServers servers_;
  std::deque<FreshMount> mounts_;
  std::deque<ChurnLane> lanes_;
  std::vector<Kept> kept_;  // the oldest first
  size_t names_ = 0;
  bool has_lost_changes_ = false;
  Clock::duration taking_time_ = std::chrono::seconds(1);  // the shortest so far
};

// The parameter is added to the seed. Any nine in a row have each kind of volume on each file system.
using SnapshotRandomFaultSlow = testing::TestWithParam<uint64_t>;

TEST_P(SnapshotRandomFaultSlow, Snapshots_UnderWorkAndFaults_StayExact) {
  SnapshotTrial(begin_with_seed() + GetParam()).run();
}

INSTANTIATE_TEST_SUITE_P(Seeds, SnapshotRandomFaultSlow, testing::Range<uint64_t>(0, 18));

}  // namespace
}  // namespace voldfs::test
