#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "dht/route/backup_copies.h"
#include "tests/lib/mount.h"
#include "tests/lib/steps.h"

// A directory's times are the latest of its copies', and must not go back when one of these goes or catches up.
namespace voldfs::test {
namespace {

class DirectoryTimes : public testing::Test {
 protected:
  // As a new mount sees it.
  wire::Attr attr() {
    TreeMount other(cluster_);
    return other.volume->lookup(other.root, name_, kRoot).value().attr;
  }
  std::pair<int64_t, uint32_t> modified() {
    const wire::Attr now = attr();
    return {now.mtime, now.mtime_ns};
  }
  // Makes and removes a name there until that shows: time stamps come in ticks.
  void modify_at(uint16_t brick) {
    const auto before = modified();
    const std::string name = cluster_.name_at(brick, dir_, "passing");
    ASSERT_TRUE(wait_until(20'000, [&] {
      mount_.file(dir_, name);
      EXPECT_EQ(code(mount_.volume->unlink(dir_, name, kRoot)), 0);
      return modified() > before;
    }));
  }
  void set_access_time(int64_t seconds) {
    wire::Attr wanted{};
    wanted.atime = seconds;
    ASSERT_EQ(code(mount_.volume->setattr(dir_, nullptr, wanted, wire::kSetAtime, kRoot)), 0);
  }

  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_};
  std::string name_ = cluster_.name_at(1, mount_.root);
  const dht::NodePtr dir_ = mount_.directory(mount_.root, name_);
};

// It takes the empty copies away before it hears of one that is not.
TEST_F(DirectoryTimes, RefusedRmdir_LeavesThem) {
  mount_.file(dir_, cluster_.name_at(3, dir_));
  modify_at(2);
  set_access_time(1'000);
  const auto before = modified();
  EXPECT_EQ(code(mount_.volume->rmdir(mount_.root, name_, kRoot)), ENOTEMPTY);
  EXPECT_EQ(modified(), before);
  EXPECT_EQ(attr().atime, 1'000);
}

// A member that has missed the growth of the set is behind once the directory has been renamed.
TEST_F(DirectoryTimes, AccessTimeIsSet_AMemberIsBehind_KeepsItsTimeOfModification) {
  const uint16_t backup = dir_->record().backup, member = backup == 2 ? 3 : 2;
  for (const uint16_t brick : {member, backup, member}) modify_at(brick);
  const std::string old_name = std::exchange(name_, cluster_.name_at(1, mount_.root, "new"));
  ASSERT_EQ(mount_.rename(old_name, name_), 0);
  const auto before = modified();
  set_access_time(1'000);
  EXPECT_EQ(modified(), before);
}

// What is only the way to something hears of a rename, and not of who has joined.
TEST(BackupsRecord, BroughtAlongFromAnOldSkeleton_KeepsItsSet) {
  Cluster cluster({.bricks = 4});
  TreeMount mount(cluster);
  const std::string name = cluster.name_at(1, mount.root);
  const dht::NodePtr dir = mount.directory(mount.root, name);
  const uint16_t backup = dir->record().backup, way = backup == 2 ? 3 : 2, member = backup == 4 ? 3 : 4;
  const dht::NodePtr middle = mount.directory(dir, cluster.name_at(1, dir));
  const dht::NodePtr below = mount.directory(middle, cluster.name_at(way, middle));
  mount.file(dir, cluster.name_at(member, dir));
  mount.volume->components().backups.tell_all();
  ASSERT_EQ(mount.rename(name, cluster.name_at(1, mount.root, "new")), 0);
  mount.file(below, cluster.name_at(backup, below));
  const auto told =
      mount.volume->components().rpc.call(backup, {wire::Op::kDirGet, wire::DirBody{{dir->id(), 0, 1, 0}}}, kRoot);
  ASSERT_EQ(code(told), 0);
  EXPECT_TRUE(told->body<wire::EntryBody>()->dir.set.has(member));
}

}  // namespace
}  // namespace voldfs::test
