#include "dht/route/backup_copies.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <future>
#include <vector>

#include "tests/lib/check.h"
#include "tests/lib/mount.h"
#include "tests/lib/steps.h"

// A new directory's copy at its backup: nobody waits for it, and it is there when home is not.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

class BackupCopies : public testing::Test {
 protected:
  // At home on brick 1, with its backup on 2.
  std::string name_of(const dht::NodePtr& parent, const std::string& prefix, uint16_t backup = 2) const {
    for (int i = 0;; ++i) {
      std::string name = prefix + std::to_string(i);
      if (cluster_.map().layout(parent->record().epoch)->rank(parent->id(), name, 2) ==
          std::vector<uint16_t>{1, backup})
        return name;
    }
  }
  dht::NodePtr make(const dht::NodePtr& parent, const std::string& name) {
    auto made = mount_.volume->mkdir(parent, name, 0750, kRoot);
    EXPECT_EQ(code(made), 0) << name;
    return made ? made->node : nullptr;
  }
  // What is made in it has ACLs, of which its home has to be asked.
  dht::NodePtr make_with_default_acl() {
    const dht::NodePtr dir = make(root_, name_of(root_, "outer"));
    EXPECT_EQ(code(mount_.volume->setxattr(dir, "system.posix_acl_default", std::as_bytes(std::span(kAcl)), 0, kRoot)),
              0);
    return dir;
  }
  std::unique_ptr<dht::Volume> mount_without_home() {
    cluster_.kill(1);
    return cluster_.mount();
  }
  static dht::NodePtr look(dht::Volume& volume, const std::string& name, uint32_t permissions) {
    const auto found = volume.lookup(volume.root(), name, kRoot);
    EXPECT_EQ(code(found), 0) << name;
    if (!found) return nullptr;
    EXPECT_EQ(found->attr.mode, S_IFDIR | permissions) << name;
    return found->node;
  }
  // A change of the directory, which had other permissions.
  static void close_to_others(dht::Volume& volume, const std::string& name) {
    const dht::NodePtr dir = look(volume, name, 0750);
    ASSERT_TRUE(dir);
    wire::Attr attr{};
    attr.mode = 0700;
    EXPECT_EQ(code(volume.setattr(dir, nullptr, attr, wire::kSetMode, kRoot)), 0);
  }
  void tell() { mount_.volume->components().backups.tell_all(); }
  // What brick 2 is the backup of and nothing else.
  std::vector<fs::path> copies() const {
    std::vector<fs::path> found;
    for (const auto& entry : fs::recursive_directory_iterator(cluster_.brick_path(2) / ".voldfs/backup"))
      if (entry.path().filename().string().size() == 32) found.push_back(entry.path());
    return found;
  }

  // u::rwx, u:7:r-x, g::r-x, m::rwx, o::---
  static constexpr unsigned char kAcl[] = {2, 0, 0,   0,   1,   0,   7,  0, 255, 255, 255, 255, 2,   0,  5,
                                           0, 7, 0,   0,   0,   4,   0,  5, 0,   255, 255, 255, 255, 16, 0,
                                           7, 0, 255, 255, 255, 255, 32, 0, 0,   0,   255, 255, 255, 255};
  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_};
  const dht::NodePtr root_ = mount_.root;
};

TEST_F(BackupCopies, Mkdir_IsOneRequest_AndTheBackupIsToldBehindIt) {
  const std::string name = name_of(root_, "dir");
  {
    RequestCount requests(*mount_.volume);
    make(root_, name);
    EXPECT_EQ(requests.count(), 1);
  }
  tell();
  EXPECT_EQ(copies().size(), 1u);
  EXPECT_FALSE(fs::exists(cluster_.brick_path(2) / name));  // nothing of it is here
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(BackupCopies, HomeIsDown_PathGoesOn) {
  const std::string outer = name_of(root_, "outer");
  const dht::NodePtr dir = make(root_, outer);
  const std::string inner = name_of(dir, "inner"), file = cluster_.name_at(3, dir);
  make(dir, inner);
  mount_.file(dir, file);
  tell();
  const auto other = mount_without_home();
  const auto found = look(*other, outer, 0750);
  ASSERT_TRUE(found);
  EXPECT_EQ(code(other->lookup(found, inner, kRoot)), 0);
  EXPECT_EQ(code(other->lookup(found, file, kRoot)), 0);
}

TEST_F(BackupCopies, ChangedBeforeItIsTold_CopyIsAsHomeHasIt) {
  const std::string name = name_of(root_, "dir"), renamed = name_of(root_, "renamed");
  const dht::NodePtr dir = make(root_, name);
  wire::Attr attr{};
  attr.mode = 0711;
  ASSERT_EQ(code(mount_.volume->setattr(dir, nullptr, attr, wire::kSetMode, kRoot)), 0);
  ASSERT_EQ(code(mount_.volume->rename(root_, name, root_, renamed, 0, kRoot)), 0);
  tell();
  EXPECT_TRUE(look(*mount_without_home(), renamed, 0711));
}

TEST_F(BackupCopies, WithACLs_CopyHasThem) {
  const dht::NodePtr outer = make_with_default_acl();
  make(outer, name_of(outer, "inner"));
  tell();
  ASSERT_EQ(copies().size(), 2u);
  for (const fs::path& copy : copies())
    EXPECT_EQ(::getxattr(copy.c_str(), "system.posix_acl_default", nullptr, 0), static_cast<ssize_t>(sizeof kAcl));
}

TEST_F(BackupCopies, OfAnotherOwnerAndSetGroupId_CopyIs) {
  wire::Attr attr{};
  attr.uid = 7, attr.gid = 8, attr.mode = 03770;
  const uint32_t all = wire::kSetUid | wire::kSetGid | wire::kSetMode;
  ASSERT_EQ(code(mount_.volume->setattr(make(root_, name_of(root_, "dir")), nullptr, attr, all, kRoot)), 0);
  tell();
  ASSERT_EQ(copies().size(), 1u);
  struct stat stat {};
  ASSERT_EQ(::stat(copies().front().c_str(), &stat), 0);
  EXPECT_EQ(stat.st_uid, attr.uid);
  EXPECT_EQ(stat.st_gid, attr.gid);
  EXPECT_EQ(stat.st_mode, S_IFDIR | attr.mode);
}

TEST_F(BackupCopies, GoneBeforeItIsTold_BackupNeverHears) {
  const std::string name = name_of(root_, "dir");
  for (int i = 0; i < 3; ++i) {
    make(root_, name);
    ASSERT_EQ(code(mount_.volume->rmdir(root_, name, kRoot)), 0);
  }
  tell();
  EXPECT_TRUE(copies().empty());
  make(root_, name);
  tell();
  ASSERT_EQ(code(mount_.volume->rmdir(root_, name, kRoot)), 0);
  make(root_, name);  // another one of the same name
  tell();
  EXPECT_EQ(copies().size(), 1u);
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(BackupCopies, FirstNameAtTheBackup_BringsItToItsPath) {
  const std::string outer = name_of(root_, "outer");
  const dht::NodePtr dir = make(root_, outer);
  const std::string inner = name_of(dir, "inner");
  const dht::NodePtr below = make(dir, inner);
  tell();
  ASSERT_EQ(copies().size(), 2u);
  const std::string file = cluster_.name_at(2, below);
  mount_.file(below, file);
  EXPECT_TRUE(fs::exists(cluster_.brick_path(2) / outer / inner / file));
  EXPECT_TRUE(copies().empty());
  ASSERT_EQ(code(mount_.volume->unlink(below, file, kRoot)), 0);
  EXPECT_EQ(code(mount_.volume->rmdir(dir, inner, kRoot)), 0);
  EXPECT_EQ(code(mount_.volume->rmdir(root_, outer, kRoot)), 0);
  tell();
  EXPECT_FALSE(fs::exists(cluster_.brick_path(2) / outer));
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(BackupCopies, BackupIsDown_IsToldWhenItIsBack) {
  cluster_.kill(2);
  const std::string name = name_of(root_, "dir");
  make(root_, name);
  cluster_.restart(2);
  EXPECT_TRUE(wait_until(10'000, [this] { return tell(), copies().size() == 1; }));
}

TEST_F(BackupCopies, OthersChangeItBeforeItIsTold_CopyIsAsHomeHasIt) {
  cluster_.kill(2);
  const std::string name = name_of(root_, "dir");
  const dht::NodePtr dir = make(root_, name);
  {
    const auto other = cluster_.mount(client::OnBrickDown::kError, 0);
    const auto found = other->lookup(other->root(), name, kRoot);
    ASSERT_EQ(code(found), 0);
    ASSERT_EQ(code(other->setxattr(found->node, "user.colour", std::as_bytes(std::span("red", 3)), 0, kRoot)), 0);
  }
  close_to_others(*mount_.volume, name);
  cluster_.restart(2);
  ASSERT_TRUE(wait_until(10'000, [this] { return tell(), copies().size() == 1; }));
  EXPECT_EQ(::getxattr(copies().front().c_str(), "user.colour", nullptr, 0), 3);
}

TEST_F(BackupCopies, ChangedWhileTheBackupIsDown_ItHearsOfThatWhenItIsBack) {
  const std::string changed = name_of(root_, "changed"), old_name = name_of(root_, "old"),
                    new_name = name_of(root_, "new"), removed = name_of(root_, "removed");
  for (const std::string& name : {changed, old_name, removed}) make(root_, name);
  tell();
  ASSERT_EQ(copies().size(), 3u);
  cluster_.kill(2);
  const auto volume = cluster_.mount(client::OnBrickDown::kError, 0);
  const dht::NodePtr root = volume->root();
  close_to_others(*volume, changed);
  ASSERT_EQ(code(volume->rename(root, old_name, root, new_name, 0, kRoot)), 0);
  ASSERT_EQ(code(volume->rmdir(root, removed, kRoot)), 0);  // of which it is told last
  cluster_.restart(2);
  ASSERT_TRUE(wait_until(10'000, [&] { return volume->components().backups.tell_all(), copies().size() == 2; }));
  const auto other = mount_without_home();
  look(*other, changed, 0700);
  look(*other, new_name, 0750);
  dht::Caller quick;
  quick.only_if_up = true;
  EXPECT_EQ(code(other->lookup(other->root(), old_name, quick)), EHOSTDOWN);
}

// Home takes its time to tell what has become of the first one.
TEST_F(BackupCopies, ManyToldWhenTheBackupIsBack_OperationsDoNotWaitForThem) {
  constexpr int kMany = 1'300;
  const std::string changed = name_of(root_, "changed"), old_name = name_of(root_, "old"),
                    new_name = name_of(root_, "new");
  for (const std::string& name : {changed, old_name}) make(root_, name);
  tell();
  cluster_.kill(2);
  const auto volume = cluster_.mount(client::OnBrickDown::kError, 0);
  const dht::NodePtr root = volume->root();
  close_to_others(*volume, changed);
  for (int i = 0; i < kMany; ++i)
    ASSERT_EQ(code(volume->mkdir(root, name_of(root, "many" + std::to_string(i) + "."), 0750, kRoot)), 0);
  server::Faults& faults = cluster_.brick(1).faults();
  faults.dial(wire::Op::kDirExport).hold_before = 1;
  cluster_.restart(2);
  ASSERT_TRUE(wait_until(20'000, [&] { return faults.held == 1; }));
  auto others = std::async(std::launch::async, [&] {
    EXPECT_EQ(code(volume->rename(root, old_name, root, new_name, 0, kRoot)), 0);
    EXPECT_EQ(code(volume->mkdir(root, name_of(root, "last"), 0750, kRoot)), 0);
  });
  EXPECT_EQ(others.wait_for(std::chrono::seconds(20)), std::future_status::ready);
  faults.release = true;
  others.get();
  EXPECT_TRUE(
      wait_until(20'000, [&] { return volume->components().backups.tell_all(), copies().size() == kMany + 3; }));
}

// Home is asked for the first one until much more waits.
TEST_F(BackupCopies, OneBackupHasMuchToHear_TheOtherHearsMeanwhile) {
  const dht::NodePtr outer = make_with_default_acl();
  tell();
  std::vector<uint16_t> told;  // written while backups are told
  mount_.volume->components().rpc.before_request = [&told](uint16_t brick,
                                                           const wire::Request& request) -> Result<void> {
    if (static_cast<wire::Op>(request.header().op) == wire::Op::kBatch) told.push_back(brick);
    return {};
  };
  server::Faults& faults = cluster_.brick(1).faults();
  faults.dial(wire::Op::kDirExport).hold_before = 1;
  make(outer, name_of(outer, "first"));
  ASSERT_TRUE(wait_until(20'000, [&] { return faults.held == 1; }));
  for (int i = 0; i < 100; ++i) make(outer, name_of(outer, "many" + std::to_string(i) + "."));
  make(outer, name_of(outer, "other", 3));
  faults.release = true;
  tell();
  mount_.volume->components().rpc.before_request = nullptr;
  ASSERT_GE(told.size(), 5u);
  EXPECT_EQ(std::count(told.begin(), told.end(), 3), 1);
  EXPECT_LE(std::find(told.begin(), told.end(), 3) - told.begin(), 2);
}

}  // namespace
}  // namespace voldfs::test
