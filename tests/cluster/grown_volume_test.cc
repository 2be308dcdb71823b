#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <filesystem>
#include <span>
#include <string>

#include "brick/client/connection.h"
#include "tests/cluster/maintenance_fixture.h"
#include "tests/lib/eventually.h"
#include "tests/lib/mount.h"
#include "tests/lib/steps.h"

// What directories from before add-brick get from the added brick.
namespace voldfs::test {
namespace {

// The parameter is the number of bricks that the volume was created with.
class GrownVolume : public testing::TestWithParam<uint16_t> {
 protected:
  void grow() {
    added_ = cluster_.add_brick();
    ASSERT_TRUE(eventually([&] { return mount_.volume->map()->version == cluster_.map().version; }));
  }
  void fill_old_bricks() {
    for (uint16_t brick = 1; brick <= GetParam(); ++brick) {
      for (const wire::Op op : {wire::Op::kCreate, wire::Op::kMknod, wire::Op::kSymlink, wire::Op::kTmpfile})
        cluster_.fail_operation(brick, op, ENOSPC);
    }
  }
  void make_file(const dht::NodePtr& dir, const std::string& path, const std::string& name) {
    tree_[path + name] = mount_.file(dir, name);
  }
  void expect_whole() {
    EXPECT_EQ(text(mount_.tree()), text(tree_));
    TreeMount other(cluster_);
    EXPECT_EQ(text(other.tree()), text(tree_));
    other.remove_all();
    EXPECT_EQ(cluster_.check(), "");
  }
  void set_root_attributes() {
    wire::Attr attr{};
    attr.mode = 02750, attr.uid = 12, attr.gid = 34;
    const uint32_t valid = wire::kSetMode | wire::kSetUid | wire::kSetGid;
    ASSERT_EQ(code(mount_.volume->setattr(mount_.root, nullptr, attr, valid, kRoot)), 0);
    ASSERT_EQ(code(mount_.volume->setxattr(mount_.root, "user.note", std::as_bytes(std::span("x", 1)), 0, kRoot)), 0);
  }
  bool added_root_has_attributes() const {
    struct stat st {};
    const std::string path = cluster_.brick_path(added_);
    return ::stat(path.c_str(), &st) == 0 && st.st_mode == (S_IFDIR | 02750) && st.st_uid == 12 && st.st_gid == 34 &&
           ::getxattr(path.c_str(), "user.note", nullptr, 0) == 1;
  }

  Cluster cluster_{Cluster::Options{.bricks = GetParam()}};
  TreeMount mount_{cluster_};
  const dht::NodePtr old_ = mount_.directory(mount_.root, "old");
  Tree tree_{{"old", old_->id()}};
  uint16_t added_ = 0;
};

TEST_P(GrownVolume, OldBricksAreFull_EveryDirectoryHasRoom) {
  make_file(old_, "old/", "before");
  fill_old_bricks();
  ASSERT_EQ(code(mount_.volume->mknod(old_, "refused", 0644, 0, kRoot)), ENOSPC);
  ASSERT_NO_FATAL_FAILURE(grow());
  const dht::NodePtr fresh = mount_.directory(old_, "fresh");
  tree_["old/fresh"] = fresh->id();
  EXPECT_EQ(fresh->record().epoch, 2U);
  for (const auto& [dir, path] : {std::pair(mount_.root, ""), {old_, "old/"}, {fresh, "old/fresh/"}}) {
    for (int i = 0; i < 6; ++i) {
      const std::string name = "file" + std::to_string(i);
      make_file(dir, path, name);
      EXPECT_TRUE(std::filesystem::exists(cluster_.brick_path(added_) / path / name)) << path << name;
    }
    const auto link = mount_.volume->symlink(dir, "link", "target", kRoot);
    ASSERT_EQ(code(link), 0);
    tree_[std::string(path) + "link"] = link->node->id();
    const auto nameless = mount_.volume->tmpfile(dir, 0644, O_RDWR, kRoot);
    ASSERT_EQ(code(nameless), 0);
    EXPECT_EQ(code(mount_.volume->link(nameless->entry.node, dir, "named", kRoot)), 0);
    mount_.volume->release(nameless->file, kRoot);
    tree_[std::string(path) + "named"] = nameless->entry.node->id();
  }
  expect_whole();
}

TEST_P(GrownVolume, FirstFileInTheRoot_BringsTheRootsAttributes) {
  ASSERT_NO_FATAL_FAILURE(set_root_attributes());
  fill_old_bricks();
  ASSERT_NO_FATAL_FAILURE(grow());
  make_file(mount_.root, "", "file");
  EXPECT_TRUE(added_root_has_attributes());
  EXPECT_EQ(mount_.root->record().epoch, 1U);
  expect_whole();
}

TEST_P(GrownVolume, Maintenance_BringsTheRootsAttributes) {
  ASSERT_NO_FATAL_FAILURE(set_root_attributes());
  ASSERT_NO_FATAL_FAILURE(grow());
  {
    const dht::Maintenance maintenance(looked_after(cluster_, added_), quick_options());
    EXPECT_TRUE(eventually([&] { return added_root_has_attributes(); }));
  }
  expect_whole();
}

TEST_P(GrownVolume, AddedBrickIsDown_OldDirectoriesAndNewOnesBelowThemWork) {
  ASSERT_NO_FATAL_FAILURE(grow());
  cluster_.kill(added_);
  const dht::NodePtr fresh = mount_.directory(old_, "fresh");
  tree_["old/fresh"] = fresh->id();
  EXPECT_EQ(fresh->record().epoch, 1U);
  for (int i = 0; i < 12; ++i) {
    make_file(mount_.root, "", "file" + std::to_string(i));
    make_file(fresh, "old/fresh/", "file" + std::to_string(i));
  }
  EXPECT_EQ(text(mount_.tree()), text(tree_));
  EXPECT_EQ(code(mount_.volume->statfs(kRoot)), 0);
  cluster_.restart(added_);
  EXPECT_TRUE(eventually([&] {
    const uint32_t epoch = mount_.directory(old_, "later")->record().epoch;
    return code(mount_.volume->rmdir(old_, "later", kRoot)) == 0 && epoch == 2;
  }));
  expect_whole();
}

TEST_P(GrownVolume, MapFromAnOlderBackup_IsRefusedByBricks) {
  dht::VolumeMap restored = cluster_.map();
  restored.parent_incarnation = std::exchange(restored.incarnation, Id::random());
  ASSERT_NO_FATAL_FAILURE(grow());
  client::ClientOptions options;
  options.client = Id::random();
  options.volume = restored.volume;
  options.secret = cluster_.secret();
  client::BrickAddress address;
  address.brick = restored.bricks[0].id;
  address.host = restored.bricks[0].host;
  address.port = restored.bricks[0].port;
  const auto put = [&] {
    const std::string text = restored.to_json();
    return code(client::ask(address, options, wire::Op::kMapPut, std::as_bytes(std::span(text))));
  };
  EXPECT_EQ(put(), ESTALE);
  restored.bricks = cluster_.map().bricks;
  restored.layouts = cluster_.map().layouts;
  EXPECT_EQ(put(), 0);
}

INSTANTIATE_TEST_SUITE_P(Bricks, GrownVolume, testing::Values(1, 2));

}  // namespace
}  // namespace voldfs::test
