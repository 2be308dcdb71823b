#include <fcntl.h>
#include <gmock/gmock.h>
#include <linux/fs.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <string>
#include <utility>

#include "brick/base/unique_fd.h"
#include "dht/repair/housework.h"
#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"
#include "tests/lib/scrubs.h"

// The ways in which a task could lose a file, or a part of one.
namespace voldfs::test {
namespace {

class MoveSafety : public testing::Test, public MovingVolume {
 protected:
  MoveSafety() : MovingVolume(3) {}

  void drain(uint16_t brick) {
    start_removal(cluster, brick);
    ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  }
  std::filesystem::path on_its_brick(const std::string& path) const {
    return cluster.brick_path(bricks_with(path).at(0)) / path;
  }
};

// A process on the brick's host, such as a backup, keeps the original's inode alive. So does the brick for a large one.
TEST_F(MoveSafety, OriginalOutlivesItsName_AWriteByTheOldHandleReachesTheCopy) {
  struct File {
    std::string name;
    dht::NodePtr node;
    unique_fd original;
  };
  const auto make = [this](const char* prefix, uint64_t size) {
    const std::string name = cluster.name_at(2, mount->root, prefix);
    const dht::NodePtr node = make_file(mount->root, name, "old\n");
    wire::Attr attr{};
    attr.size = size;
    EXPECT_EQ(code(volume().setattr(node, nullptr, attr, wire::kSetSize, kRoot)), 0);
    return File{name, node, unique_fd(::open(on_its_brick(name).c_str(), O_PATH | O_CLOEXEC))};
  };
  const File files[] = {make("small", 4), make("large", 64U << 20)};
  volume().tell_releases();
  ASSERT_NO_FATAL_FAILURE(drain(2));
  for (const File& file : files) {
    ASSERT_TRUE(file.original);
    const auto open = volume().open(file.node, O_RDWR, kRoot);
    ASSERT_EQ(code(open), 0) << file.name;
    write(*open, 0, "new\n");
    EXPECT_EQ(code(volume().fsync(*open, false, kRoot)), 0);
    volume().release(*open, kRoot);
    std::string word;
    std::ifstream(on_its_brick(file.name)) >> word;
    EXPECT_EQ(word, "new") << file.name;
  }
}

TEST_F(MoveSafety, FileIsRenamedAheadOfEachWalk_ItsBrickIsNotTakenForEmpty) {
  dht::NodePtr here = mount->directory(mount->root, cluster.name_at(1, mount->root, "a"));
  dht::NodePtr there = mount->directory(mount->root, cluster.name_at(1, mount->root, "b"));
  const std::string name = cluster.name_at(2, here);
  const dht::NodePtr file = make_file(here, name, "data");
  int renames = 0;
  const auto rename = [&] {
    EXPECT_EQ(code(volume().rename(here, name, there, name, 0, kRoot)), 0);
    volume().components().finished_txns.tell_all();
    std::swap(here, there);
    ++renames;
  };
  rename();
  start_removal(cluster, 2);
  SteppedMovers movers(cluster);
  dht::BeforeRequest& hook = movers.each.at(2).components().rpc.before_request;
  hook = [&](uint16_t brick, const wire::Request& request) {
    const bool is_walk = brick == 2 && request.header().op == static_cast<uint16_t>(wire::Op::kReaddir);
    if (is_walk && Id::from_bytes(request.body().data()) == here->id()) rename();
    return Result<void>();
  };
  for (int pass = 0; pass < 6; ++pass) EXPECT_FALSE(movers.pass());
  EXPECT_GT(renames, 6);
  EXPECT_THAT(report_of(cluster, 2)["waiting"].dump(), testing::HasSubstr("may have been renamed"));
  hook = nullptr;
  const Snapshot before = snapshot_of(volume());
  ASSERT_EQ(movers.finish(), "");
  commit_removal(cluster, 2);
  expect_as(before);
}

// With the older layout, the names that the rebalance has given to the added brick would be missing.
TEST_F(MoveSafety, HomeIsLostAfterARebalance_ItComesBackWithTheNewLayout) {
  const std::string top = cluster.name_at(1, mount->root);
  const dht::NodePtr dir = mount->directory(mount->root, top);
  // Other bricks get copies of it as the way to its subdirectory, and no flip reaches those.
  const std::string below = cluster.name_at(1, dir);
  const dht::NodePtr inner = mount->directory(dir, below);
  for (int i = 0; i < 30; ++i) make_file(inner, std::to_string(i), "data");
  const uint16_t added = cluster.add_brick();
  start_task(cluster, dht::TaskKind::kRebalance);
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  snapshot_of(volume());
  const std::string in_root = cluster.name_at(added, mount->root, "f"), in_dir = cluster.name_at(added, dir, "f");
  make_file(mount->root, in_root, "data");
  make_file(dir, in_dir, "data");
  const Snapshot before = snapshot_of(volume());

  cluster.lose_disk(1);
  const std::atomic<bool> stop = false;
  const auto scrubber = cluster.mount();
  dht::Housework housework(scrubber->components().names, 1, stop);
  ASSERT_EQ(code(housework.refresh_root()), 0);
  cluster.brick(1).scrub_begins();
  ASSERT_TRUE(eventually([&] { return scrub_bricks(*scrubber, {1}) == true; }));
  cluster.brick(1).scrubbed(true);
  const Snapshot after = snapshot_of(*cluster.mount());
  const std::string paths[] = {"./" + in_root, "./" + top + "/" + in_dir};
  for (const std::string& path : paths) EXPECT_THAT(after, testing::Contains(testing::Pair(path, before.at(path))));
}

TEST_F(MoveSafety, DirectoryHasFlagsThatNewFilesInherit_TheCopyHasOnlyItsOwn) {
  constexpr uint32_t kInherited = FS_NOATIME_FL | FS_NODUMP_FL | FS_SYNC_FL;
  const dht::NodePtr dir = mount->directory(mount->root, cluster.name_at(1, mount->root));
  const dht::NodePtr plain = make_file(dir, cluster.name_at(2, dir, "plain"), "data");
  const dht::NodePtr flagged = make_file(dir, cluster.name_at(2, dir, "flagged"), "data");
  ASSERT_EQ(code(volume().set_flags(flagged, FS_NODUMP_FL, kRoot)), 0);
  ASSERT_EQ(code(volume().set_flags(dir, kInherited, kRoot)), 0);
  start_reshuffle(cluster, {1, 0, 0});
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  EXPECT_EQ(report_of(cluster, 2)["files"], 2);
  EXPECT_EQ(volume().get_flags(plain, kRoot).value() & kInherited, 0U);
  EXPECT_EQ(volume().get_flags(flagged, kRoot).value() & kInherited, uint32_t{FS_NODUMP_FL});
}

// The brick keeps its copies of the directories whose home or backup it was.
TEST_F(MoveSafety, RemovalIsStoppedAfterTheHandovers_RemovedDirectoriesStayRemoved) {
  fill(8, 2);
  const Snapshot before = snapshot_of(volume());
  ASSERT_NO_FATAL_FAILURE(drain(2));
  cluster.change_map([](dht::VolumeMap& map) {
    const dht::Layout first = map.layouts.front();
    map.layouts.emplace_back(map.newest_layout().epoch() + 1, first.rule(), first.targets());
    map.bricks.at(1).state = dht::BrickState::kActive;
    map.task.value().running = false;
  });
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  expect_as(before);
  mount->remove_all();
  start_task(cluster, dht::TaskKind::kRebalance);
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  EXPECT_EQ(snapshot_of(*cluster.mount()).size(), 1U);
  expect_sound_bricks();
}

}  // namespace
}  // namespace voldfs::test
