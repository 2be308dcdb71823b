#include <fcntl.h>
#include <gmock/gmock.h>
#include <linux/fs.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <span>
#include <string>
#include <vector>
#include <atomic>

#include "brick/base/unique_fd.h"
#include "brick/store/disk/attributes/xattr.h"
#include "dht/repair/housework.h"
#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"

// What a task does to a volume that nobody changes meanwhile.
namespace voldfs::test {
namespace {

class Rebalance : public testing::Test, public MovingVolume {
 protected:
  Rebalance() : MovingVolume(2) {}

  void grow_and_rebalance(dht::TaskKind kind = dht::TaskKind::kRebalance) {
    cluster.add_brick();
    start_task(cluster, kind);
    ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  }
  uint16_t authority_of(const std::string& name) const { return cluster.map().newest_layout().place(kRootId, name); }
  uint64_t total(const char* figure) {
    uint64_t sum = 0;
    for (uint16_t brick = 1; brick <= cluster.count(); ++brick) sum += report_of(cluster, brick).value(figure, 0U);
    return sum;
  }
};

TEST_F(Rebalance, FixLayout_MovesNoFile_AndNewFilesUseTheNewBrick) {
  fill(2, 20);
  const Snapshot before = snapshot_of(volume());
  ASSERT_NO_FATAL_FAILURE(grow_and_rebalance(dht::TaskKind::kFixLayout));
  EXPECT_EQ(total("files"), 0U);
  EXPECT_EQ(total("directories"), 6U);
  expect_as(before);
  EXPECT_EQ(mount->root->record().epoch, 2U);
  const std::string name = cluster.name_at(3, mount->root);
  make_file(mount->root, name, "new");
  EXPECT_THAT(bricks_with(name), testing::ElementsAre(3));
  expect_sound_bricks();
}

TEST_F(Rebalance, DirectoryThatItsHomeHasParked_ComesToTheNewBrick) {
  const std::string from = cluster.name_at(1, mount->root, "from"), to = cluster.name_at(2, mount->root, "to");
  const dht::NodePtr dir = mount->directory(mount->root, from);
  for (int i = 0; i < 60; ++i) make_file(dir, std::to_string(i), "data");
  ASSERT_EQ(code(volume().rename(mount->root, from, mount->root, to, 0, kRoot)), 0);
  volume().components().finished_txns.tell_all();
  const Snapshot before = snapshot_of(volume());
  const auto mtime = std::filesystem::last_write_time(cluster.brick_path(1));
  std::filesystem::rename(cluster.brick_path(1) / to, cluster.brick_path(1) / ".voldfs/parked" / dir->id().hex());
  std::filesystem::last_write_time(cluster.brick_path(1), mtime);
  ASSERT_NO_FATAL_FAILURE(grow_and_rebalance());
  expect_as(before);
}

TEST_F(Rebalance, ReplacedFileThatItsMountHasLeft_DoesNotHoldUpARemoval) {
  volume().components().replaced_files.stop();
  const std::string from = cluster.name_at(1, mount->root, "from"), to = cluster.name_at(2, mount->root, "to");
  make_file(mount->root, from, "new");
  make_file(mount->root, to, "old");
  volume().tell_releases();
  ASSERT_EQ(code(volume().rename(mount->root, from, mount->root, to, 0, kRoot)), 0);
  ASSERT_FALSE(std::filesystem::is_empty(cluster.brick_path(2) / ".voldfs/open"));
  const Snapshot before = snapshot_of(volume());
  start_removal(cluster, 2);
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  expect_as(before);
}

TEST_F(Rebalance, AddedBrick_GetsItsShare_AndNothingElseMoves) {
  constexpr int kFiles = 600;  // several batches
  for (int i = 0; i < kFiles; ++i) make_file(mount->root, std::to_string(i), "ten bytes.");
  const Snapshot before = snapshot_of(volume());
  ASSERT_NO_FATAL_FAILURE(grow_and_rebalance());
  uint64_t share = 0;
  for (int i = 0; i < kFiles; ++i) {
    const std::string name = std::to_string(i);
    EXPECT_THAT(bricks_with(name), testing::ElementsAre(authority_of(name))) << name;
    for (uint16_t brick = 1; brick <= 3; ++brick)
      EXPECT_EQ(std::filesystem::exists(cluster.brick_path(brick) / name), brick == authority_of(name)) << name;
    share += authority_of(name) == 3 ? 1 : 0;
  }
  EXPECT_EQ(total("files"), share);
  EXPECT_EQ(total("bytes"), 10 * share);
  expect_as(before);
  expect_sound_bricks();
}

TEST_F(Rebalance, RenamedFile_MovesBetweenOldBricksOnlyWithForce) {
  const std::string from = cluster.name_at(1, mount->root, "from");
  make_file(mount->root, from, "data");
  cluster.add_brick();
  start_task(cluster, dht::TaskKind::kFixLayout);
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  snapshot_of(volume());
  const uint16_t source = bricks_with(from).at(0);
  const std::string to = cluster.name_at(2, mount->root, "to");
  ASSERT_EQ(mount->rename(from, to), 0);
  volume().components().finished_txns.tell_all();
  start_task(cluster, dht::TaskKind::kRebalance);
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  EXPECT_THAT(bricks_with(to), testing::ElementsAre(source));
  start_task(cluster, dht::TaskKind::kRebalance, true);
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  EXPECT_THAT(bricks_with(to), testing::ElementsAre(2));
  expect_sound_bricks();
}

TEST_F(Rebalance, StoppedTask_MovesNothing_AndTheNextGoesOn) {
  fill(1, 20);
  const Snapshot before = snapshot_of(volume());
  cluster.add_brick();
  start_task(cluster, dht::TaskKind::kRebalance);
  SteppedMovers movers(cluster);
  movers.each.at(1).pass();
  const uint64_t moved = total("files");
  cluster.change_map([](dht::VolumeMap& map) { map.task.value().running = false; });
  ASSERT_EQ(movers.finish(), "");
  EXPECT_EQ(total("files"), moved);
  EXPECT_EQ(report_of(cluster, 2)["state"], "stopped");
  expect_as(before);
  start_task(cluster, dht::TaskKind::kRebalance);
  ASSERT_EQ(movers.finish(), "");
  EXPECT_EQ(report_of(cluster, 2)["state"], "completed");
  expect_as(before);
  expect_sound_bricks();
}

TEST_F(Rebalance, BrickIsDown_TheReportSaysSo_AndTheTaskGoesOnWhenItIsBack) {
  fill(1, 10);
  const Snapshot before = snapshot_of(volume());
  cluster.add_brick();
  start_task(cluster, dht::TaskKind::kRebalance);
  SteppedMovers movers(cluster);
  cluster.stop(3);
  EXPECT_NE(movers.each.at(1).pass(), dht::Rebalancer::Next::kNothing);
  EXPECT_THAT(report_of(cluster, 1)["waiting"].dump(), testing::HasSubstr("b3 does not respond."));
  cluster.restart(3);
  ASSERT_EQ(movers.finish(), "");
  expect_as(before);
  expect_sound_bricks();
}

TEST_F(Rebalance, UnreadableDirectory_TheReportSaysSo_AndTheMoverRestsUntilItIsRepaired) {
  const std::string name = cluster.name_at(1, mount->root);
  make_file(mount->directory(mount->root, name), "file", "data");
  const Snapshot before = snapshot_of(volume());
  const unique_fd home(::open((cluster.brick_path(1) / name).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  cluster.add_brick();
  start_task(cluster, dht::TaskKind::kFixLayout);
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");

  cluster.stop(1);
  const auto record = store::read_xattr(home.get(), store::kXattrDir).value();
  ASSERT_EQ(::fsetxattr(home.get(), store::kXattrDir, "x", 1, 0), 0);
  cluster.restart(1);
  start_task(cluster, dht::TaskKind::kRebalance);
  SteppedMovers movers(cluster);
  EXPECT_FALSE(movers.pass());
  EXPECT_EQ(movers.each.at(1).pass(), dht::Rebalancer::Next::kLater);
  EXPECT_THAT(report_of(cluster, 1)["waiting"].dump(), testing::HasSubstr("The brick cannot read it."));

  ASSERT_TRUE(store::set_xattr(home.get(), store::kXattrDir, record));
  ASSERT_EQ(movers.finish(), "");
  expect_as(before);
  expect_sound_bricks();
}

TEST_F(Rebalance, UnfinishedListing_DelaysTheFlip_AndShowsEachNameOnce) {
  std::multiset<std::string> expected{".", ".."}, listed;
  for (int i = 0; i < 40; ++i) make_file(mount->root, *expected.insert(std::to_string(i)), "");
  auto stream = volume().open_directory(mount->root, kRoot).value();
  uint64_t cookie = 0;
  const auto list_up_to = [&](size_t count) {
    return code(volume().read_directory(*stream, cookie, 0, kRoot, [&](const dht::ListedEntry& entry) {
      if (listed.size() == count) return false;
      listed.insert(entry.name);
      cookie = entry.cookie;
      return true;
    }));
  };
  ASSERT_EQ(list_up_to(15), 0);
  cluster.add_brick();
  start_task(cluster, dht::TaskKind::kRebalance);
  SteppedMovers movers(cluster);
  EXPECT_FALSE(movers.pass());
  EXPECT_THAT(report_of(cluster, 1)["waiting"].dump(), testing::HasSubstr("has not finished listing"));
  ASSERT_EQ(list_up_to(SIZE_MAX), 0);
  ASSERT_EQ(list_up_to(SIZE_MAX), 0);  // a reader learns of the end from an empty reply
  EXPECT_EQ(listed, expected);
  ASSERT_EQ(movers.finish(), "");
  listed.clear(), cookie = 0;
  ASSERT_EQ(list_up_to(SIZE_MAX), 0);
  EXPECT_EQ(listed, expected);
}

// The parameter is the brick that leaves. The first is the root's home, and the second has its backup.
class BrickRemoval : public testing::TestWithParam<uint16_t>, public MovingVolume {
 protected:
  BrickRemoval() : MovingVolume(3) {}

  std::string name_on_leaving_brick(const char* prefix) const {
    return cluster.name_at(GetParam(), mount->root, prefix);
  }
  void remove_brick() {
    start_removal(cluster, GetParam());
    ASSERT_EQ(SteppedMovers(cluster).finish(), "");
    commit_removal(cluster, GetParam());
  }
};

TEST_P(BrickRemoval, EverythingStays_AndCanBeChangedAfterwards) {
  fill(8, 8);
  const Snapshot before = snapshot_of(volume());
  TreeMount idle(cluster);  // knows all the old places
  idle.tree();
  ASSERT_NO_FATAL_FAILURE(remove_brick());
  expect_as(before);
  const dht::NodePtr other = idle.directory(idle.root, "other");
  EXPECT_EQ(code(idle.volume->rename(idle.root, "d", other, "d", 0, kRoot)), 0);  // takes the volume's lock
  EXPECT_EQ(code(idle.volume->statfs(kRoot)), 0);
  EXPECT_EQ(code(idle.volume->fsync_directory(idle.root, kRoot)), 0);
  idle.remove_all();
  idle.volume.reset();
  expect_sound_bricks();
}

TEST_P(BrickRemoval, EachKindOfFile_KeepsAllThatItHas) {
  constexpr uint64_t kFar = 40U << 20;
  const std::string sparse = name_on_leaving_brick("sparse");
  const dht::NodePtr node = make_file(mount->root, sparse, std::string(700'000, 'a'));
  const dht::OpenFilePtr file = volume().open(node, O_RDWR, kRoot).value();
  write(file, kFar / 2, "in the middle");
  volume().release(file, kRoot);
  wire::Attr attr{};
  attr.size = kFar, attr.uid = 12, attr.gid = 34, attr.mode = 06751, attr.mtime = 1'000'000, attr.mtime_ns = 7;
  ASSERT_EQ(code(volume().setattr(node, nullptr, attr, wire::kSetSize | wire::kSetUid | wire::kSetGid, kRoot)), 0);
  ASSERT_EQ(code(volume().setattr(node, nullptr, attr, wire::kSetMode | wire::kSetMtime, kRoot)), 0);
  ASSERT_EQ(code(volume().setxattr(node, "user.note", std::as_bytes(std::span("value", 5)), 0, kRoot)), 0);
  // user::rw-, user:56:r--, group::r--, mask::r--, other::---
  const uint32_t acl[] = {2, 0x6'0001, ~0U, 0x4'0002, 56, 0x4'0004, ~0U, 0x4'0010, ~0U, 0x20, ~0U};
  const dht::NodePtr dir = mount->directory(mount->root, name_on_leaving_brick("dir"));
  for (const dht::NodePtr& each : {make_file(mount->root, name_on_leaving_brick("acl"), "x"), dir, mount->root})
    ASSERT_EQ(code(volume().setxattr(each, "system.posix_acl_access", std::as_bytes(std::span(acl)), 0, kRoot)), 0);
  for (const dht::NodePtr& each : {node, dir, mount->root})
    ASSERT_EQ(code(volume().setxattr(each, "security.NTACL", std::as_bytes(std::span("acl", 3)), 0, kRoot)), 0);
  make_file(dir, cluster.name_at(GetParam(), dir), "has no ACL, though its directory gets a default");
  ASSERT_EQ(code(volume().setxattr(dir, "system.posix_acl_default", std::as_bytes(std::span(acl)), 0, kRoot)), 0);
  ASSERT_EQ(code(volume().mknod(mount->root, name_on_leaving_brick("fifo"), S_IFIFO | 0640, 0, kRoot)), 0);
  ASSERT_EQ(code(volume().mknod(mount->root, name_on_leaving_brick("null"), S_IFCHR | 0600, 1ULL << 32 | 3, kRoot)), 0);
  ASSERT_EQ(code(volume().symlink(mount->root, name_on_leaving_brick("symlink"), "target", kRoot)), 0);
  const dht::NodePtr linked = make_file(mount->root, name_on_leaving_brick("linked"), "several names");
  for (int i = 0; i < 6; ++i)
    ASSERT_EQ(code(volume().link(linked, i % 2 ? dir : mount->root, std::to_string(i), kRoot)), 0);
  const dht::NodePtr immutable = make_file(mount->root, name_on_leaving_brick("immutable"), "stays so");
  ASSERT_EQ(code(volume().link(immutable, dir, "immutable too", kRoot)), 0);
  ASSERT_EQ(code(volume().set_flags(immutable, volume().get_flags(immutable, kRoot).value() | FS_IMMUTABLE_FL, kRoot)),
            0);
  volume().components().finished_txns.tell_all();
  const Snapshot before = snapshot_of(volume());

  remove_brick();
  expect_as(before);
  EXPECT_LT(volume().getattr(node, nullptr, kRoot).value().attr.blocks * 512, 1U << 20);
  const uint32_t flags = volume().get_flags(immutable, kRoot).value_or(0);
  EXPECT_TRUE(flags & FS_IMMUTABLE_FL);
  EXPECT_EQ(code(volume().set_flags(immutable, flags & ~FS_IMMUTABLE_FL, kRoot)), 0);
  expect_sound_bricks();
}

INSTANTIATE_TEST_SUITE_P(Of, BrickRemoval, testing::Values(1, 2, 3));

class LeavingBrick : public testing::Test, public MovingVolume {
 protected:
  LeavingBrick() : MovingVolume(2) {}

  const std::string name_ = cluster.name_at(2, mount->root);
  const dht::NodePtr node_ = make_file(mount->root, name_, std::string(200'000, 'x'));
};

TEST_F(LeavingBrick, RemovedFileIsOpen_TheReportNamesItUntilItIsClosed) {
  const dht::OpenFilePtr file = volume().open(node_, O_RDWR, kRoot).value();
  ASSERT_EQ(code(volume().unlink(mount->root, name_, kRoot)), 0);
  start_removal(cluster, 2);
  SteppedMovers movers(cluster);
  ASSERT_TRUE(eventually([&] {
    return movers.pass() || report_of(cluster, 2)["waiting"].dump().find("is still open") != std::string::npos;
  }));
  EXPECT_EQ(report_of(cluster, 2)["state"], "in progress");
  volume().release(file, kRoot);
  EXPECT_EQ(movers.finish(), "");
}

TEST_F(LeavingBrick, CopyIsCorrupted_TheOriginalStays) {
  const Snapshot before = snapshot_of(volume());
  start_removal(cluster, 2);
  SteppedMovers movers(cluster);
  dht::BeforeRequest& hook = movers.each.at(2).components().rpc.before_request;
  hook = [&](uint16_t, const wire::Request&) {
    std::error_code missing;
    for (const auto& copy : std::filesystem::directory_iterator(cluster.brick_path(1) / ".voldfs/mover/2", missing))
      std::fstream(copy.path(), std::ios::in | std::ios::out) << 'y';
    return Result<void>();
  };
  ASSERT_TRUE(eventually([&] {
    return movers.pass() || report_of(cluster, 2)["waiting"].dump().find("copy differs") != std::string::npos;
  }));
  EXPECT_THAT(bricks_with(name_), testing::ElementsAre(2));
  expect_as(before);
  hook = nullptr;
  ASSERT_EQ(movers.finish(), "");
  EXPECT_THAT(bricks_with(name_), testing::ElementsAre(1));
  expect_as(before);
}

TEST_F(LeavingBrick, NewNames_GoToOtherBricks) {
  start_removal(cluster, 2);
  const std::string file = cluster.name_at(2, mount->root, "file");
  make_file(mount->root, file, "new");
  EXPECT_THAT(bricks_with(file), testing::ElementsAre(1));
  make_file(mount->directory(mount->root, cluster.name_at(2, mount->root, "dir")), "inside", "new");
  const Snapshot before = snapshot_of(volume());
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  commit_removal(cluster, 2);
  expect_as(before);
  expect_sound_bricks();
}

TEST(AdoptedBrick, Leaves_OnlyAfterAllItsFilesAreAdoptedAndMoved) {
  Cluster cluster({.bricks = 3, .adopt = true});
  for (uint16_t brick = 1; brick <= 3; ++brick) {
    const std::filesystem::path deep = cluster.brick_path(brick) / "a/b/c/d";
    std::filesystem::create_directories(deep);
    std::ofstream(deep / std::to_string(brick)) << "data";
  }
  cluster.start_all();
  start_removal(cluster, 2);
  SteppedMovers movers(cluster);
  const std::atomic<bool> stop = false;
  const auto adopter = cluster.mount();
  ASSERT_TRUE(eventually([&] {
    movers.pass();
    const bool is_empty = !std::filesystem::exists(cluster.brick_path(2) / "a/b/c/d/2");
    EXPECT_TRUE(is_empty || report_of(cluster, 2)["state"] == "in progress");
    for (uint16_t brick = 1; brick <= 3; ++brick)
      EXPECT_EQ(code(dht::Housework(adopter->components().names, brick, stop).adopt()), 0);
    if (report_of(cluster, 2)["state"] == "completed") return true;
    start_task(cluster, dht::TaskKind::kRemoveBrick);  // for the movers that had completed
    return movers.pass() || movers.pass() || movers.pass() || movers.pass();
  })) << report_of(cluster, 2);
  commit_removal(cluster, 2);
  const Snapshot found = snapshot_of(*cluster.mount());
  for (const char* path : {"./a/b/c/d/1", "./a/b/c/d/2", "./a/b/c/d/3"})
    EXPECT_THAT(found, testing::Contains(testing::Pair(path, testing::HasSubstr("size 4 "))));
}

class FullBrick : public testing::Test, public MovingVolume {
 protected:
  FullBrick() : MovingVolume(3, true) { fill(2, 12); }

  const dht::NodePtr large_ = make_file(mount->root, cluster.name_at(1, mount->root), std::string(900'000, 'x'));
};

TEST_F(FullBrick, Leaves_AndItsFilesPassOverAnotherFullOne) {
  const Snapshot before = snapshot_of(volume());
  disks->fill(1);
  disks->fill(2);
  start_removal(cluster, 1);
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  commit_removal(cluster, 1);
  expect_as(before);
  disks->unfill(2);
  expect_sound_bricks();
}

TEST_F(FullBrick, AllOthersAreFull_FilesWaitForRoom) {
  const Snapshot before = snapshot_of(volume());
  disks->fill(2);
  disks->fill(3);
  start_removal(cluster, 1);
  SteppedMovers movers(cluster);
  ASSERT_TRUE(eventually([&] {
    return movers.pass() ||
           report_of(cluster, 1)["waiting"].dump().find("No other brick has enough free space") != std::string::npos;
  })) << report_of(cluster, 1);
  EXPECT_EQ(report_of(cluster, 1)["state"], "in progress");
  expect_as(before);
  disks->unfill(3);
  ASSERT_EQ(movers.finish(), "");
  expect_as(before);
}

}  // namespace
}  // namespace voldfs::test
