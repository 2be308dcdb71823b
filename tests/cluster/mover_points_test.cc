#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <memory>
#include <string>
#include <thread>
#include <tuple>

#include "dht/repair/housework.h"
#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"
#include "tests/lib/scrubs.h"
#include "tests/lib/seed.h"

// The root's home leaves a small volume, which takes flips, moves and handovers. Something dies before one of the
// movers' requests, and new movers finish the task. Nothing may have changed for a mount, and voldcheck finds nothing.
namespace voldfs::test {
namespace {

enum class MoverFault : uint8_t {
  kMoversDie,
  kAskedBrickDies,       // and the movers go on
  kEverythingDies,       // all bricks and movers
  kAskedDiskLosesPower,  // and what it has not synced
  kAllDisksLosePower,
};

class InterruptedRemoval : public MovingVolume {
 public:
  explicit InterruptedRemoval(MoverFault fault)
      : MovingVolume(3, fault >= MoverFault::kAskedDiskLosesPower), fault_(fault) {}

  // Returns whether the movers have sent so many requests.
  bool play(uint64_t at) {
    fill(1, 3);
    const Snapshot before = snapshot_of(volume());
    const dht::NodePtr node = volume().lookup(mount->root, "linked", kRoot).value().node;
    const dht::OpenFilePtr file = volume().open(node, O_RDONLY, kRoot).value();
    for (uint16_t brick = 1; disks && brick <= cluster.count(); ++brick) disks->sync(brick);
    start_removal(cluster, 1);
    const bool is_reached = run_until(at);
    if (disks) scrub_where_needed();
    EXPECT_EQ(SteppedMovers(cluster).finish(), "");
    if (testing::Test::HasFailure()) return false;
    commit_removal(cluster, 1);
    std::byte first{};
    EXPECT_EQ(code(volume().read(file, 0, {&first, 1}, kRoot)), 0);
    volume().release(file, kRoot);
    expect_as(before);
    expect_sound_bricks();
    return is_reached;
  }

 private:
  bool run_until(uint64_t at) {
    uint64_t requests = 0;
    SteppedMovers movers(cluster);
    const bool do_movers_die = fault_ == MoverFault::kMoversDie || strikes_all();
    for (auto& [ordinal, mover] : movers.each) {
      mover.components().rpc.before_request = [&, own = std::this_thread::get_id()](uint16_t brick,
                                                                                    const wire::Request&) {
        if (std::this_thread::get_id() != own) return Result<void>();
        if (requests++ == at) strike(brick);
        return do_movers_die && requests > at ? fail(EIO) : Result<void>();
      };
    }
    EXPECT_TRUE(eventually([&] { return movers.pass() || requests > at; }));
    for (auto& [ordinal, mover] : movers.each) mover.components().rpc.before_request = nullptr;
    return requests > at;
  }

  bool strikes_all() const { return fault_ == MoverFault::kEverythingDies || fault_ == MoverFault::kAllDisksLosePower; }

  void strike(uint16_t asked) {
    for (uint16_t brick = 1; brick <= cluster.count(); ++brick) {
      if (fault_ == MoverFault::kMoversDie || (!strikes_all() && brick != asked)) continue;
      if (disks) disks->cut_power(brick);
      else cluster.kill(brick), cluster.restart(brick);
    }
  }

  // The scrub waits for what movers hold, so they run beside it.
  void scrub_where_needed() {
    std::atomic<bool> is_scrubbed = false;
    SteppedMovers movers(cluster);
    const std::jthread moving([&] { EXPECT_TRUE(eventually([&] { return movers.pass() || is_scrubbed; })); });
    const auto scrubber = cluster.mount();
    for (uint16_t brick = 1; brick <= cluster.count(); ++brick) {
      if (!cluster.brick(brick).chores(0).unclean) continue;
      EXPECT_TRUE(eventually([&] { return scrub_bricks(*scrubber, {brick}) == true; }));
      cluster.brick(brick).scrubbed();
    }
    is_scrubbed = true;
  }

  const MoverFault fault_;
};

void play_mover_points(MoverFault fault, uint64_t first, uint64_t stride) {
  for (uint64_t at = first; !testing::Test::HasFailure(); at += stride) {
    SCOPED_TRACE(fmt::format("before request {}", at));
    if (!InterruptedRemoval(fault).play(at)) break;
  }
}

std::string name_of_mover_fault(MoverFault fault) {
  constexpr const char* kWords[] = {"MoversDie", "AskedBrickDies", "EverythingDies", "AskedDiskLosesPower",
                                    "AllDisksLosePower"};
  return kWords[static_cast<size_t>(fault)];
}

// The requests for one fault are too many for the time limit of one test.
constexpr uint64_t kMoverPointParts = 8;

class MoverPointsFault : public testing::TestWithParam<MoverFault> {};
class MoverPointsFaultSlow : public testing::TestWithParam<std::tuple<MoverFault, uint64_t>> {};

TEST_P(MoverPointsFault, AtSomeRequests_NothingIsLost) {
  const uint64_t stride = environment("VOLDFS_STRIDE", 83);
  play_mover_points(GetParam(), begin_with_seed() % stride, stride);
}

TEST_P(MoverPointsFaultSlow, AtEachRequest_NothingIsLost) {
  const auto [fault, part] = GetParam();
  play_mover_points(fault, part, kMoverPointParts);
}

const auto kMoverFaults =
    testing::Values(MoverFault::kMoversDie, MoverFault::kAskedBrickDies, MoverFault::kEverythingDies,
                    MoverFault::kAskedDiskLosesPower, MoverFault::kAllDisksLosePower);
INSTANTIATE_TEST_SUITE_P(All, MoverPointsFault, kMoverFaults,
                         [](const auto& each) { return name_of_mover_fault(each.param); });
INSTANTIATE_TEST_SUITE_P(All, MoverPointsFaultSlow,
                         testing::Combine(kMoverFaults, testing::Range(uint64_t{0}, kMoverPointParts)),
                         [](const auto& each) {
                           return fmt::format("{}_{}", name_of_mover_fault(std::get<0>(each.param)),
                                              std::get<1>(each.param));
                         });

}  // namespace
}  // namespace voldfs::test
