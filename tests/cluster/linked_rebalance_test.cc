#include <fcntl.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <string>
#include <thread>
#include <vector>

#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"

// A rebalance of files with several names, from one brick to two.
namespace voldfs::test {
namespace {

class LinkedRebalance : public testing::Test, public MovingVolume {
 protected:
  LinkedRebalance() : MovingVolume(1) { cluster.add_brick(); }

  uint16_t place_of(const dht::NodePtr& file) const { return cluster.map().newest_layout().place(file->id(), ""); }
  // A name in the root that the brick is to be the authority of.
  std::string future_name(uint16_t brick, std::string name) const {
    while (cluster.map().newest_layout().place(kRootId, name) != brick) name += 'x';
    return name;
  }
  // A file that is to move, with two names that stay with brick 1, and one that does not.
  dht::NodePtr make_mover() const {
    dht::NodePtr file = make_file(mount->root, future_name(1, "a"), "data");
    while (place_of(file) != 2) {
      EXPECT_EQ(code(volume().unlink(mount->root, future_name(1, "a"), kRoot)), 0);
      file = make_file(mount->root, future_name(1, "a"), "data");
    }
    for (const std::string& name : {future_name(1, "b"), future_name(2, "c")})
      EXPECT_EQ(code(volume().link(file, mount->root, name, kRoot)), 0);
    return file;
  }
  // Returns how many files have moved.
  unsigned rebalance(bool force = false) {
    volume().components().finished_txns.tell_all();
    volume().tell_releases();
    start_task(cluster, dht::TaskKind::kRebalance, force);
    EXPECT_EQ(SteppedMovers(cluster).finish(), "");
    return report_of(cluster, 1).value("files", 0U) + report_of(cluster, 2).value("files", 0U);
  }
};

TEST_F(LinkedRebalance, Backups_MoveByTheirIds_AndStayWhenTheirLinksChange) {
  std::vector<dht::NodePtr> files(20);
  for (size_t i = 0; i < files.size(); ++i) files[i] = make_file(mount->root, std::to_string(i), "data");
  const auto back_up = [&](const char* day) {
    const dht::NodePtr dir = mount->directory(mount->root, day);
    for (size_t i = 0; i < files.size(); ++i)
      EXPECT_EQ(code(volume().link(files[i], dir, std::to_string(i), kRoot)), 0);
  };
  for (const char* day : {"mon", "tue", "wed"}) back_up(day);
  volume().components().finished_txns.tell_all();
  const Snapshot before = snapshot_of(volume());
  rebalance();
  expect_as(before);
  back_up("thu");
  for (size_t i = 0; i < files.size(); ++i) {
    EXPECT_THAT(bricks_with("tue/" + std::to_string(i)), testing::ElementsAre(place_of(files[i])));
    EXPECT_EQ(code(volume().unlink(mount->root, std::to_string(i), kRoot)), 0);
  }
  EXPECT_EQ(rebalance(), 0U);
  EXPECT_EQ(rebalance(true), 0U);
  expect_sound_bricks();
}

TEST_F(LinkedRebalance, MoverDiesAfterTheSwitch_TheJournalIsRepeated) {
  const dht::OpenFilePtr file = volume().open(make_mover(), O_RDWR, kRoot).value();
  const Snapshot before = snapshot_of(volume());
  const std::string name = future_name(1, "b");
  start_task(cluster, dht::TaskKind::kRebalance);
  {
    SteppedMover mover(cluster, 1);
    const auto has_switched = [&] { return bricks_with(name) == std::vector<uint16_t>{2}; };
    mover.components().rpc.before_request = [=, own = std::this_thread::get_id()](uint16_t, const wire::Request&) {
      return std::this_thread::get_id() == own && has_switched() ? fail(EIO) : Result<void>();
    };
    EXPECT_TRUE(eventually([&] { return mover.pass() == dht::Rebalancer::Next::kNothing || has_switched(); }));
    EXPECT_TRUE(has_switched());
    EXPECT_TRUE(std::filesystem::exists(cluster.brick_path(1) / name));
  }
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  expect_as(before);
  write(file, 4, "more");
  EXPECT_EQ(code(volume().flush(file)), 0);
  volume().release(file, kRoot);
  EXPECT_EQ(std::filesystem::file_size(cluster.brick_path(2) / name), 8U);
  expect_sound_bricks();
}

TEST_F(LinkedRebalance, LinkOutsideTheBrick_TheFileCountsAsSkipped) {
  make_mover();
  const auto outside = cluster.brick_path(1).parent_path() / "outside";
  std::filesystem::create_hard_link(cluster.brick_path(1) / future_name(1, "a"), outside);
  EXPECT_EQ(rebalance(), 0U);
  EXPECT_EQ(report_of(cluster, 1)["skipped"], 1);
  std::filesystem::remove(outside);
  EXPECT_EQ(rebalance(true), 1U);
  expect_sound_bricks();
}

}  // namespace
}  // namespace voldfs::test
