#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fs.h>

#include <atomic>
#include <filesystem>
#include <functional>
#include <nlohmann/json.hpp>

#include "brick/base/unique_fd.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"
#include "dht/route/backup_copies.h"
#include "tests/lib/mount.h"
#include "tests/lib/steps.h"

// A volume that has grown: its directories hash by the layout that was the newest when each of them was made.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

class Layouts : public testing::Test {
 protected:
  struct Dir {
    std::string path;  // "NAME/"
    dht::NodePtr node;
    uint16_t bricks;  // that have names of it: 1 to this
  };

  // Directories of three layouts: of the bricks 1 and 2, 1 to 3, and 1 to 4.
  Layouts() {
    for (uint16_t bricks = 2;; ++bricks) {
      for (const uint16_t home : {1, 2}) {  // the root keeps its layout
        const std::string name = cluster_.name_at(home, root_, "of" + std::to_string(bricks) + "-");
        dirs_.push_back({name + "/", mount_.directory(root_, name), bricks});
        EXPECT_EQ(dirs_.back().node->record().epoch, bricks - 1u);
        tree_[name] = dirs_.back().node->id();
      }
      if (bricks == 4) break;
      cluster_.add_brick();
      EXPECT_TRUE(wait_until(
          kHeardMs, [&] { return mount_.volume->components().topology.map()->version == cluster_.map().version; }));
    }
  }

  std::string fresh_name(const Dir& dir, uint16_t brick) {
    return cluster_.name_at(brick, dir.node, std::to_string(names_++) + "-");
  }
  void each_place(const std::function<void(const Dir& dir, uint16_t brick)>& visit) {
    for (const Dir& dir : dirs_)
      for (uint16_t brick = 1; brick <= dir.bricks; ++brick) visit(dir, brick);
  }
  // An old name and a new one, at each brick of each layout.
  void each_pair(const std::function<void(const Dir& from, const std::string& old_name, const Dir& to,
                                          const std::string& new_name)>& visit) {
    each_place([&](const Dir& from, uint16_t old_brick) {
      each_place([&](const Dir& to, uint16_t new_brick) {
        visit(from, fresh_name(from, old_brick), to, fresh_name(to, new_brick));
      });
    });
  }
  int rename(const Dir& from, const std::string& old_name, const Dir& to, const std::string& new_name,
             uint32_t flags = 0) {
    return code(mount_.volume->rename(from.node, old_name, to.node, new_name, flags, kRoot));
  }
  // Every mount finds what is expected, all of it can be removed, and the bricks agree.
  void expect_whole() {
    EXPECT_EQ(text(mount_.tree()), text(tree_));
    TreeMount other(cluster_);
    EXPECT_EQ(text(other.tree()), text(tree_));
    other.remove_all();
    EXPECT_EQ(cluster_.check(), "");
  }

  static constexpr int kHeardMs = 10'000;
  Cluster cluster_{Cluster::Options{.bricks = 2}};
  TreeMount mount_{cluster_};
  const dht::NodePtr root_ = mount_.root;
  std::vector<Dir> dirs_;
  Tree tree_;
  int names_ = 0;
};

TEST_F(Layouts, Create_InDirectoriesOfEach_IsFound) {
  each_place([&](const Dir& dir, uint16_t brick) {
    const std::string file = fresh_name(dir, brick), name = fresh_name(dir, brick);
    tree_[dir.path + file] = mount_.file(dir.node, file);
    const Dir below{dir.path + name + "/", mount_.directory(dir.node, name), cluster_.count()};
    tree_[dir.path + name] = below.node->id();
    for (uint16_t at = 1; at <= below.bricks; ++at) {
      const std::string inner = fresh_name(below, at);
      tree_[below.path + inner] = mount_.file(below.node, inner);
    }
  });
  expect_whole();
}

TEST_F(Layouts, RenameAndLink_FromEachToEach_AreFound) {
  each_pair([&](const Dir& from, const std::string& old_name, const Dir& to, const std::string& new_name) {
    const Id file = mount_.file(from.node, old_name);
    ASSERT_EQ(rename(from, old_name, to, new_name), 0);
    auto found = mount_.volume->lookup(to.node, new_name, kRoot);
    ASSERT_EQ(code(found), 0);
    ASSERT_EQ(code(mount_.volume->link(found->node, from.node, old_name, kRoot)), 0);
    tree_[from.path + old_name] = tree_[to.path + new_name] = file;
  });
  expect_whole();
}

TEST_F(Layouts, RenameOfDirectories_FromEachToEach_KeepsWhatIsInThem) {
  each_pair([&](const Dir& from, const std::string& old_name, const Dir& to, const std::string& new_name) {
    const dht::NodePtr dir = mount_.directory(from.node, old_name);
    const Id below = mount_.file(dir, "below");
    mount_.directory(to.node, new_name);  // gives way
    ASSERT_EQ(rename(from, old_name, to, new_name), 0);
    tree_[to.path + new_name] = dir->id();
    tree_[to.path + new_name + "/below"] = below;
  });
  expect_whole();
}

TEST_F(Layouts, Exchange_FromEachToEach_IsFound) {
  each_pair([&](const Dir& from, const std::string& old_name, const Dir& to, const std::string& new_name) {
    tree_[to.path + new_name] = mount_.directory(from.node, old_name)->id();
    tree_[from.path + old_name] = mount_.file(to.node, new_name);
    ASSERT_EQ(rename(from, old_name, to, new_name, RENAME_EXCHANGE), 0);
  });
  expect_whole();
}

// What stands in for a brick is found by the layout that has placed the name.
TEST_F(Layouts, BrickDown_DirectoriesAreFoundByTheirBackups) {
  std::map<std::string, Id> below;
  each_place([&](const Dir& dir, uint16_t brick) {
    const std::string name = fresh_name(dir, brick);
    below[dir.path + name] = mount_.directory(dir.node, name)->id();
  });
  mount_.volume->components().backups.tell_all();
  for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) {
    cluster_.kill(brick);
    const auto other = cluster_.mount(client::OnBrickDown::kError, 0);
    for (const auto& [path, id] : below) {
      const size_t slash = path.find('/');
      auto dir = other->lookup(other->root(), path.substr(0, slash), kRoot);
      ASSERT_EQ(code(dir), 0) << path << " without brick " << brick;
      auto found = other->lookup(dir->node, path.substr(slash + 1), kRoot);
      ASSERT_EQ(code(found), 0) << path << " without brick " << brick;
      EXPECT_EQ(found->node->id(), id);
    }
    cluster_.restart(brick);
  }
  EXPECT_EQ(cluster_.check(), "");
}

// Its client has died in it.
TEST_F(Layouts, RemovalThatWasGivenUp_IsTakenBack) {
  const Dir& parent = dirs_.back();
  const std::string name = fresh_name(parent, 1);
  const Dir dir{parent.path + name + "/", mount_.directory(parent.node, name), cluster_.count()};
  tree_[parent.path + name] = dir.node->id();
  const std::string kept = fresh_name(dir, 2), made = fresh_name(dir, 1);
  tree_[dir.path + kept] = mount_.file(dir.node, kept);
  {
    TreeMount victim(cluster_);
    auto found = victim.volume->lookup(victim.root, parent.path.substr(0, parent.path.size() - 1), kRoot);
    ASSERT_EQ(code(found), 0);
    die_after(*victim.volume, 1);
    EXPECT_EQ(code(victim.volume->rmdir(found->node, name, kRoot)), EIO);
  }
  mount_.volume->components().settle_after_ms = 0;
  tree_[dir.path + made] = mount_.file(dir.node, made);
  expect_whole();
}

std::unique_ptr<dht::Volume> mount_by(const dht::VolumeMap& map, const Cluster& cluster) {
  dht::VolumeOptions options;
  options.client.use_unix_sockets = false;
  auto volume = dht::Volume::open(map, cluster.secret(), std::move(options), 10'000);
  EXPECT_TRUE(volume);
  return std::move(*volume);
}

// A mount hears of a newer map behind what speaks of it already.
class LayoutsOfAnOldMap : public testing::Test {
 protected:
  // Has not heard yet.
  std::unique_ptr<dht::Volume> mount() {
    constexpr uint32_t kLate_ms = 200;
    each_brick([&](uint16_t brick) { cluster_.fail_operation(brick, wire::Op::kMapGet, EIO); });
    auto volume = mount_by(old_map_, cluster_);
    each_brick([&](uint16_t brick) { cluster_.delay_operation(brick, wire::Op::kMapGet, kLate_ms); });
    each_brick([&](uint16_t brick) { cluster_.fail_operation(brick, wire::Op::kMapGet, 0); });
    return volume;
  }
  void each_brick(const std::function<void(uint16_t brick)>& visit) {
    for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) visit(brick);
  }
  std::string at(uint16_t brick, const dht::NodePtr& dir, const std::string& prefix) const {
    return cluster_.name_at(brick, dir, prefix);
  }

  Cluster cluster_{Cluster::Options{.bricks = 2}};
  const dht::VolumeMap old_map_ = cluster_.map();
  const uint16_t added_ = cluster_.add_brick();
  TreeMount newer_{cluster_};
  const std::string new_name_ = at(2, newer_.root, "of3-");
  const dht::NodePtr dir_ = newer_.directory(newer_.root, new_name_);
};

TEST_F(LayoutsOfAnOldMap, WhatWasRenamedFromANewBrick_IsFound) {
  const std::string file = at(added_, dir_, "file"), below = at(added_, dir_, "below"),
                    old_name = at(1, newer_.root, "of2-");
  newer_.file(dir_, file);
  newer_.directory(dir_, below);
  ASSERT_EQ(code(newer_.volume->rename(dir_, file, newer_.root, old_name, 0, kRoot)), 0);
  ASSERT_EQ(code(newer_.volume->rename(dir_, below, newer_.root, old_name + "d", 0, kRoot)), 0);
  for (const std::string& name : {old_name, old_name + "d"}) {
    const auto volume = mount();
    EXPECT_EQ(code(volume->lookup(volume->root(), name, kRoot)), 0) << name;
  }
}

TEST_F(LayoutsOfAnOldMap, InADirectoryOfANewBrick_FilesAndDirectoriesAreMade) {
  for (const bool makes_directory : {false, true}) {
    const auto volume = mount();
    auto found = volume->lookup(volume->root(), new_name_, kRoot);
    ASSERT_EQ(code(found), 0);
    if (makes_directory) EXPECT_EQ(code(volume->mkdir(found->node, "made", 0755, kRoot)), 0);
    else EXPECT_EQ(code(volume->mknod(found->node, "node", 0644, 0, kRoot)), 0);
  }
}

TEST_F(LayoutsOfAnOldMap, DirectoryOfANewBrick_IsListed) {
  std::vector<std::string> expected{".", ".."}, names;
  for (const uint16_t brick : {uint16_t{1}, added_}) {  // at first only those that are known have names of it
    newer_.file(dir_, expected.emplace_back(at(brick, dir_, "file")));
    const auto volume = mount();
    auto found = volume->lookup(volume->root(), new_name_, kRoot);
    ASSERT_EQ(code(found), 0);
    auto stream = volume->open_directory(found->node, kRoot);
    names.clear();
    const auto take = [&](const dht::ListedEntry& entry) {
      names.push_back(entry.name);
      return true;
    };
    EXPECT_EQ(code(volume->read_directory(**stream, 0, 0, kRoot, take)), 0);
    EXPECT_EQ(names, expected);
  }
}

TEST_F(LayoutsOfAnOldMap, DirectoryThatANewBrickHasToo_IsRemoved) {
  const std::string file = at(added_, dir_, "file");
  newer_.file(dir_, file);
  const auto rmdir = [this] {
    const auto volume = mount();
    return code(volume->rmdir(volume->root(), new_name_, kRoot));
  };
  EXPECT_EQ(rmdir(), ENOTEMPTY);
  ASSERT_EQ(code(newer_.volume->unlink(dir_, file, kRoot)), 0);
  EXPECT_EQ(rmdir(), 0);
}

// A new brick knows what became of the name.
TEST_F(LayoutsOfAnOldMap, RenamedToANewBrick_ClientDiedBehindTheCommit_OldNameIsMissing) {
  const std::string file = at(1, newer_.root, "file");
  newer_.file(newer_.root, file);
  {
    TreeMount victim(cluster_);
    auto to = victim.volume->lookup(victim.root, new_name_, kRoot);
    ASSERT_EQ(code(to), 0);
    victim.volume->components().rpc.before_request = [dead = std::make_shared<std::atomic<bool>>(false)](
                                                         uint16_t, const wire::Request& request) -> Result<void> {
      const bool decides = request.header().op == static_cast<uint16_t>(wire::Op::kTxnDecide);
      return dead->exchange(*dead || decides) ? fail(EIO) : Result<void>{};
    };
    (void)victim.volume->rename(victim.root, file, to->node, at(added_, dir_, "moved"), 0, kRoot);
  }
  const auto volume = mount();
  EXPECT_EQ(code(volume->lookup(volume->root(), file, kRoot)), ENOENT);
}

// The bricks were down when the map changed, and no voldmgmt tells them.
TEST(LayoutsOfANewerMap, BricksThatHaveAnOlderOne_GetItFromAMount) {
  Cluster cluster{{.bricks = 2}};
  dht::VolumeMap newer = cluster.map();
  ++newer.version;
  const auto volume = mount_by(newer, cluster);
  for (const uint16_t brick : {1, 2}) {
    EXPECT_EQ(code(volume->lookup(volume->root(), cluster.name_at(brick, volume->root(), "none"), kRoot)), ENOENT);
    EXPECT_EQ(nlohmann::json::parse(cluster.brick(brick).status())["map_version"], newer.version);
  }
}

// What a mover has to leave behind, so that clients which know nothing of it are right beside it: docs/design/placement.md.
class MovingDirectory : public Layouts {
 protected:
  // On each brick, as a mover would.
  void edit_record(const std::function<void(wire::DirRecord&)>& edit) {
    for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) {
      const fs::path path = cluster_.brick_path(brick) / dir_.path;
      if (!fs::exists(path)) continue;
      cluster_.stop(brick);
      const unique_fd fd(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
      auto record = store::decode_directory(*store::read_xattr(fd.get(), store::kXattrDir), dir_.node->id());
      ASSERT_TRUE(record) << path;
      edit(*record);
      ASSERT_TRUE(store::set_xattr(fd.get(), store::kXattrDir, store::encode_directory(*record))) << path;
      cluster_.restart(brick);
    }
  }
  // A name that one brick is the authority of before the move, and one behind it.
  std::string name_of(uint16_t old_brick, uint16_t new_brick) {
    for (;;)
      if (std::string name = fresh_name(dir_, old_brick); newest_.place(dir_.node->id(), name) == new_brick)
        return name;
  }
  void expect_found() {
    EXPECT_EQ(text(mount_.tree()), text(tree_));
    EXPECT_EQ(text(TreeMount(cluster_).tree()), text(tree_));
  }
  void make(const std::string& name) { tree_[dir_.path + name] = mount_.file(dir_.node, name); }

  const Dir dir_ = dirs_.front();
  const dht::Layout newest_ = cluster_.map().newest_layout();
};

TEST_F(MovingDirectory, OldPlaceLeadsToTheNewOne_ThenTheLayoutChanges) {
  make(name_of(1, 1));
  edit_record([](wire::DirRecord& record) { record.state = wire::DirState::kMoving; });
  // One file has moved: it lies at its new place, and a stub at the old one.
  const Dir& elsewhere = dirs_.back();
  const std::string made = fresh_name(elsewhere, 3), moved = name_of(1, 3);
  tree_[dir_.path + moved] = mount_.file(elsewhere.node, made);
  ASSERT_EQ(rename(elsewhere, made, dir_, moved), 0);
  ASSERT_TRUE(fs::exists(cluster_.brick_path(3) / dir_.path / moved));
  ASSERT_TRUE(fs::exists(cluster_.brick_path(1) / dir_.path / moved));
  expect_found();
  make(name_of(2, 2));  // goes on meanwhile
  expect_found();

  const std::string later = name_of(1, 4);
  edit_record([&](wire::DirRecord& record) {
    record.state = wire::DirState::kLive;
    record.epoch = newest_.epoch();
    ++record.change;
  });
  fs::remove(cluster_.brick_path(1) / dir_.path / moved);
  expect_found();
  make(later);
  EXPECT_EQ(dir_.node->record().epoch, newest_.epoch());
  expect_whole();
}

}  // namespace
}  // namespace voldfs::test
