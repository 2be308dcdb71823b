#include <algorithm>

#include "tests/cluster/maintenance_fixture.h"

// A brick's maintenance while another brick is away.
namespace voldfs::test {
namespace {

class LeavingClientFault : public MaintenanceFault {
 protected:
  LeavingClientFault() : MaintenanceFault({.bricks = 2, .lease_ms = 2'000}) {}
};

TEST_F(LeavingClientFault, BackupIsDown_GetsItsCopyWhenItIsBack) {
  auto volume = cluster_.mount();
  const std::string name = cluster_.name_at(1, volume->root());
  cluster_.kill(2);
  ASSERT_EQ(code(volume->mkdir(volume->root(), name, 0750, kRoot)), 0);
  volume.reset();
  EXPECT_TRUE(wait_until(20'000, [&] { return cluster_.brick(1).chores(0).clients_died == 1; }));
  const auto has_copy = [&] {
    const auto copies = fs::recursive_directory_iterator(cluster_.brick_path(2) / ".voldfs/backup");
    return std::any_of(begin(copies), end(copies),
                       [](const auto& entry) { return entry.path().filename().string().size() == 32; });
  };
  {
    const dht::Maintenance maintenance(looked_after(cluster_, 1), quick_options());
    ASSERT_TRUE(wait_until(20'000, [&] { return maintenance.has_mounted(); }));
    cluster_.restart(2);
    EXPECT_TRUE(wait_until(20'000, has_copy));
  }
  cluster_.kill(1);
  volume = cluster_.mount();
  EXPECT_EQ(code(volume->lookup(volume->root(), name, kRoot)), 0);
}

// The power has failed everywhere, and has come back to two of three.
class AwayBrickFault : public MaintenanceFault {
 protected:
  AwayBrickFault() : MaintenanceFault({.bricks = 3}) {}

  void SetUp() override {
    auto volume = cluster_.mount();
    const auto root = volume->root();
    const auto dir = volume->mkdir(root, dir_ = cluster_.name_at(1, root, "dir"), 0755, kRoot);
    ASSERT_EQ(code(dir), 0);
    for (const uint16_t ordinal : {1, 2}) make_file(*volume, dir->node, cluster_.name_at(ordinal, dir->node, "before"));
    const std::string at3 = cluster_.name_at(3, root);
    make_file(*volume, root, at3);
    ASSERT_EQ(code(volume->rename(root, at3, root, lost_ = cluster_.name_at(1, root, "lost"), 0, kRoot)), 0);
    volume.reset();
    ASSERT_TRUE(is_stub(1, lost_));
    fs::remove(cluster_.brick_path(1) / lost_);
    for (const uint16_t ordinal : {1, 2}) cluster_.reboot_host(ordinal);
    cluster_.kill(3);
  }
  void expect_served(dht::Volume& volume) {
    const auto dir = volume.lookup(volume.root(), dir_, kRoot);
    ASSERT_EQ(code(dir), 0);
    size_t names = 0;
    auto stream = volume.open_directory(dir->node, kRoot);
    EXPECT_EQ(code(volume.read_directory(**stream, 0, 0, kRoot, [&](const dht::ListedEntry&) { return ++names != 0; })),
              0);
    EXPECT_EQ(names, 4u);  // "." and ".." too
    const std::string name = cluster_.name_at(1, dir->node, "new");
    EXPECT_EQ(code(volume.lookup(dir->node, name, kRoot)), ENOENT);
    make_file(volume, dir->node, name);
    const std::string below = cluster_.name_at(1, dir->node, "below");
    EXPECT_EQ(code(volume.mkdir(dir->node, below, 0755, kRoot)), 0);
    EXPECT_EQ(code(volume.rmdir(dir->node, below, kRoot)), 0);
  }

  std::string dir_, lost_;
};

TEST_F(AwayBrickFault, BeforeTheScrub_OthersServe) {
  auto volume = cluster_.mount();
  volume->components().topology.away_after_ms = 1;
  expect_served(*volume);
}

TEST_F(AwayBrickFault, Scrubs_DoWithoutIt_UntilItIsBack) {
  dht::Maintenance::Options options = quick_options();
  options.away_after_ms = 1;
  const dht::Maintenance one(looked_after(cluster_, 1), options), two(looked_after(cluster_, 2), options);
  const auto is_unclean = [this](uint16_t ordinal) { return cluster_.brick(ordinal).chores(0).unclean; };
  ASSERT_TRUE(wait_until(20'000, [&] { return !is_unclean(1) && !is_unclean(2); }));
  expect_served(*cluster_.mount());
  EXPECT_FALSE(is_stub(1, lost_));
  cluster_.restart(3);
  EXPECT_TRUE(wait_until(20'000, [&] { return is_stub(1, lost_) && !is_unclean(1) && !is_unclean(2); }));
}

// Or users would wait for nothing but the end of one that has no end.
TEST_F(AwayBrickFault, IsExpectedYet_NoScrubBegins) {
  auto brick = looked_after(cluster_, 1);
  std::atomic<int> looks = 0, begun = 0;
  brick.chores = [&looks] { return ++looks, dht::Maintenance::Chores{.unclean = true}; };
  brick.scrub_begins = [&begun] { ++begun; };
  const dht::Maintenance maintenance(std::move(brick), quick_options());
  ASSERT_TRUE(wait_until(20'000, [&] { return maintenance.has_mounted(); }));
  ASSERT_TRUE(wait_until(20'000, [&, before = looks.load()] { return looks > before + 5; }));
  EXPECT_EQ(begun, 0);
}

}  // namespace
}  // namespace voldfs::test
