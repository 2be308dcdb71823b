#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstring>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "dht/route/backup_copies.h"
#include "dht/names/settle.h"
#include "tests/lib/check.h"
#include "tests/lib/cluster.h"
#include "tests/lib/meanwhile.h"
#include "tests/lib/settle_all.h"
#include "tests/lib/steps.h"

// What a stat shows of a directory that lies on several bricks, while one of them is away and after it is back, and
// while two mounts change it.
namespace voldfs::test {
namespace {

constexpr int64_t kLongAgo = 1'000'000'000;

class DirectoryAttrFault : public testing::TestWithParam<uint16_t> {
 protected:
  static constexpr uint16_t kBricks = 3, kHome = 1;

  void SetUp() override {
    name_ = cluster_.name_at(kHome, volume_->root(), "dir");
    auto made = volume_->mkdir(volume_->root(), name_, 0755, kRoot);
    ASSERT_EQ(code(made), 0);
    dir_ = made->node;
    // A file and a directory on each brick.
    for (uint16_t ordinal = 1; ordinal <= kBricks; ++ordinal) {
      ASSERT_EQ(code(create(cluster_.name_at(ordinal, dir_, "f"))), 0);
      ASSERT_EQ(code(volume_->mkdir(dir_, cluster_.name_at(ordinal, dir_, "d"), 0755, kRoot)), 0);
    }
  }

  Result<void> create(const std::string& name) {
    auto made = volume_->create(dir_, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
    if (!made) return fail(made.error());
    volume_->release(made->file, kRoot);
    return {};
  }
  wire::Attr stat() {
    auto entry = volume_->getattr(dir_, nullptr, kRoot);
    EXPECT_EQ(code(entry), 0);
    return entry ? entry->attr : wire::Attr{};
  }
  Result<dht::Entry> set_mtime(int64_t seconds) {
    wire::Attr attr{};
    attr.mtime = seconds;
    return volume_->setattr(dir_, nullptr, attr, wire::kSetMtime, kRoot);
  }
  std::filesystem::path copy(uint16_t ordinal) const { return cluster_.brick_path(ordinal) / name_; }

  Cluster cluster_{Cluster::Options{.bricks = kBricks, .down_timeout_ms = 20'000}};
  std::unique_ptr<dht::Volume> volume_ = cluster_.mount();
  std::string name_;
  dht::NodePtr dir_;
};
// A change waits for home: here another one is away.
class DirectoryChangeFault : public DirectoryAttrFault {};

TEST_P(DirectoryAttrFault, Stat_BrickAway_LastKnownValuesCount) {
  const wire::Attr before = stat();
  EXPECT_EQ(before.nlink, 2u + kBricks);
  cluster_.kill(GetParam());
  const wire::Attr away = stat();
  EXPECT_EQ(away.nlink, before.nlink);
  EXPECT_EQ(std::pair(away.mtime, away.mtime_ns), std::pair(before.mtime, before.mtime_ns));
  EXPECT_EQ(std::pair(away.ctime, away.ctime_ns), std::pair(before.ctime, before.ctime_ns));
  EXPECT_EQ(std::pair(away.atime, away.atime_ns), std::pair(before.atime, before.atime_ns));
  cluster_.restart(GetParam());
  const wire::Attr back = stat();
  EXPECT_EQ(back.nlink, before.nlink);
  EXPECT_EQ(std::pair(back.ctime, back.ctime_ns), std::pair(before.ctime, before.ctime_ns));
}

TEST_P(DirectoryChangeFault, SetTimes_BrickAway_NotUndoneByItsReturn) {
  stat();
  cluster_.kill(GetParam());
  auto set = set_mtime(kLongAgo);
  ASSERT_EQ(code(set), 0);
  EXPECT_EQ(set->attr.mtime, kLongAgo);
  EXPECT_EQ(stat().mtime, kLongAgo);
  cluster_.restart(GetParam());
  EXPECT_EQ(stat().mtime, kLongAgo);
  auto other = cluster_.mount();
  auto found = other->lookup(other->root(), name_, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(found->attr.mtime, kLongAgo);
  // It catches up when it is asked for a name, and from then on its times are true.
  ASSERT_EQ(code(create(cluster_.name_at(GetParam(), dir_, "late"))), 0);
  EXPECT_GT(stat().mtime, kLongAgo);
  ASSERT_EQ(code(set_mtime(kLongAgo + 1)), 0);
  EXPECT_EQ(stat().mtime, kLongAgo + 1);
}

TEST_P(DirectoryChangeFault, TwoChanges_BrickAwayAtTheFirst_ItGetsBoth) {
  cluster_.kill(GetParam());
  const std::array<std::byte, 3> value{std::byte{'r'}, std::byte{'e'}, std::byte{'d'}};
  ASSERT_EQ(code(volume_->setxattr(dir_, "user.colour", value, 0, kRoot)), 0);
  cluster_.restart(GetParam());
  wire::Attr attr{};
  attr.mode = 0700;
  auto other = cluster_.mount();  // the first may not have noticed yet that the brick is back
  auto found_dir = other->lookup(other->root(), name_, kRoot);
  ASSERT_EQ(code(found_dir), 0);
  ASSERT_EQ(code(other->setattr(found_dir->node, nullptr, attr, wire::kSetMode, kRoot)), 0);
  char found[8] = {};
  EXPECT_EQ(::getxattr(copy(GetParam()).c_str(), "user.colour", found, sizeof found), 3);
  struct stat local {};
  ASSERT_EQ(::stat(copy(GetParam()).c_str(), &local), 0);
  EXPECT_EQ(local.st_mode & 07777, 0700u);
}

TEST_P(DirectoryChangeFault, ChangeThenRename_BrickAwayAtTheFirst_ItGetsBoth) {
  cluster_.kill(GetParam());
  wire::Attr attr{};
  attr.mode = 0700;
  ASSERT_EQ(code(volume_->setattr(dir_, nullptr, attr, wire::kSetMode, kRoot)), 0);
  cluster_.restart(GetParam());
  auto other = cluster_.mount();  // the first may not have noticed yet that the brick is back
  const std::string renamed = cluster_.name_at(kHome, other->root(), "renamed");
  ASSERT_EQ(code(other->rename(other->root(), name_, other->root(), renamed, 0, kRoot)), 0);
  ASSERT_EQ(code(create(cluster_.name_at(GetParam(), dir_, "late"))), 0);
  struct stat local {};
  ASSERT_EQ(::stat((cluster_.brick_path(GetParam()) / renamed).c_str(), &local), 0);
  EXPECT_EQ(local.st_mode & 07777, 0700u);
}

// The remembered answer does not say what the directory looks like; what was known of it is old.
TEST_P(DirectoryChangeFault, Change_AnswerLost_AttributesAreAskedAgain) {
  const wire::Attr before = stat();
  server::Faults& faults = cluster_.brick(GetParam()).faults();
  faults.dial(wire::Op::kMkdir).cut_after = 1;
  faults.any = true;
  ASSERT_EQ(code(volume_->mkdir(dir_, cluster_.name_at(GetParam(), dir_, "lost"), 0755, kRoot)), 0);
  EXPECT_EQ(faults.dial(wire::Op::kMkdir).cut_after, 0u);
  EXPECT_EQ(stat().nlink, before.nlink + 1);
}

// Whoever makes the bricks' directories gives each what permissions he likes: home's count.
class RootAttrFault : public testing::Test {
 protected:
  static constexpr uint16_t kBricks = 3, kHome = 1;

  Cluster cluster_{Cluster::Options{.bricks = kBricks, .adopt = true}};  // without any files
};

TEST_F(RootAttrFault, BricksMadeWithOtherModes_HomeDown_ShowsHomes) {
  ASSERT_EQ(::chmod(cluster_.brick_path(kHome).c_str(), 0750), 0);
  ASSERT_EQ(::chmod(cluster_.brick_path(2).c_str(), 0777), 0);
  ASSERT_EQ(::chmod(cluster_.brick_path(3).c_str(), 0700), 0);
  cluster_.start_all();
  const auto expect_homes = [](dht::Volume& volume) {
    const auto root = volume.getattr(volume.root(), nullptr, kRoot);
    ASSERT_EQ(code(root), 0);
    EXPECT_EQ(root->attr.mode, S_IFDIR | 0750u);
  };
  expect_homes(*cluster_.mount());
  cluster_.kill(kHome);
  expect_homes(*cluster_.mount());
  cluster_.restart(kHome);
  EXPECT_EQ(check_bricks(cluster_), "");
}

TEST_F(RootAttrFault, HomesHasSetgidAndDefaultAcl_NewFilesOfAllBricksHaveThem) {
  constexpr gid_t kGroup = 1234;
  // u::rwx, u:7:r-x, g::r-x, m::rwx, o::---
  constexpr unsigned char kAcl[] = {2, 0, 0,   0,   1,   0,   7,  0, 255, 255, 255, 255, 2,   0,  5,
                                    0, 7, 0,   0,   0,   4,   0,  5, 0,   255, 255, 255, 255, 16, 0,
                                    7, 0, 255, 255, 255, 255, 32, 0, 0,   0,   255, 255, 255, 255};
  const std::string home = cluster_.brick_path(kHome);
  ASSERT_EQ(::chown(home.c_str(), 0, kGroup), 0);
  ASSERT_EQ(::chmod(home.c_str(), 02775), 0);
  ASSERT_EQ(::setxattr(home.c_str(), "system.posix_acl_default", kAcl, sizeof kAcl, 0), 0);
  cluster_.start_all();
  const auto volume = cluster_.mount();
  for (uint16_t ordinal = 1; ordinal <= kBricks; ++ordinal) {
    const std::string name = cluster_.name_at(ordinal, volume->root());
    const auto made = volume->create(volume->root(), name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
    ASSERT_EQ(code(made), 0);
    volume->release(made->file, kRoot);
    EXPECT_EQ(made->entry.attr.gid, kGroup) << ordinal;
    const std::string file = cluster_.brick_path(ordinal) / name;
    EXPECT_EQ(::getxattr(file.c_str(), "system.posix_acl_access", nullptr, 0), static_cast<ssize_t>(sizeof kAcl));
  }
}

// Two mounts at one directory, which is at home on brick 1.
class ContendedAttr : public testing::Test {
 protected:
  // By the other mount: the first file of a subdirectory on a brick brings a copy of that into the directory there.
  std::jthread make_copies_at_home(std::atomic<bool>& is_done) {
    std::vector<dht::NodePtr> below;
    for (int i = 0; i < 500; ++i)
      below.push_back(other_.directory(others_, cluster_.name_at(2, others_, std::to_string(i) + "-")));
    return std::jthread([this, below = std::move(below), &is_done] {
      for (const dht::NodePtr& dir : below) other_.file(dir, cluster_.name_at(1, dir));
      is_done = true;
    });
  }

  Cluster cluster_{Cluster::Options{}};
  TreeMount mount_{cluster_}, other_{cluster_};
  const std::string name_ = cluster_.name_at(1, mount_.root);
  const dht::NodePtr dir_ = mount_.directory(mount_.root, name_),
                     others_ = other_.volume->lookup(other_.root, name_, kRoot)->node;
};

// The other mount's chmod has reached home alone when this one tells a copy of home's counter for another reason.
class ChmodOnItsWay : public testing::Test {
 protected:
  static constexpr uint16_t kHome = 1;

  ChmodOnItsWay() {
    mount_.file(dir_, cluster_.name_at(backup_, dir_));
    mount_.volume->components().backups.tell_all();
    others_ = other_.volume->lookup(other_.root, name_, kRoot)->node;
  }
  void begin_chmod() {
    other_.volume->components().rpc.before_request = [](uint16_t brick, const wire::Request&) {
      return brick == kHome ? Result<void>{} : fail(EHOSTDOWN);
    };
    wire::Attr attr{};
    attr.mode = 0700;
    EXPECT_EQ(code(other_.volume->setattr(others_, nullptr, attr, wire::kSetMode, kRoot)), 0);
  }
  // It goes on as it does for a backup that was away.
  void expect_copy_follows(const std::string& name) {
    other_.volume->components().rpc.before_request = nullptr;
    other_.volume->components().backups.tell_all();
    struct stat copy {};
    ASSERT_EQ(::stat((cluster_.brick_path(backup_) / name).c_str(), &copy), 0);
    EXPECT_EQ(copy.st_mode & 07777, 0700u);
  }

  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_}, other_{cluster_};
  const std::string name_ = cluster_.name_at(kHome, mount_.root);
  const dht::NodePtr dir_ = mount_.directory(mount_.root, name_);
  const uint16_t backup_ = dir_->record().backup;
  dht::NodePtr others_;
};

TEST_F(ChmodOnItsWay, RenameThatTheOtherHasEndedBefore_CopyDoesNotSkipIt) {
  const std::string renamed = cluster_.name_at(2, mount_.root, "renamed");
  const auto overtake = [this] {
    other_.volume->components().settle_after_ms = 0;
    EXPECT_EQ(dht::settle_all(other_.volume->components().names, kRoot).value_or(0), 1u);
    begin_chmod();
  };
  const Meanwhile meanwhile(mount_, {{wire::Op::kDirUpdate, kHome, overtake}});
  ASSERT_EQ(mount_.rename(name_, renamed), 0);
  ASSERT_TRUE(meanwhile.all_done());
  expect_copy_follows(renamed);
}

TEST_F(ChmodOnItsWay, GrowthByABrickThatTheSetHasAlready_CopyDoesNotSkipIt) {
  const uint16_t third = backup_ == 2 ? 3 : 2;
  other_.file(others_, cluster_.name_at(third, others_, "others"));
  begin_chmod();
  mount_.file(dir_, cluster_.name_at(third, dir_, "own"));
  expect_copy_follows(name_);
}

// Copies take changes in the order of their numbers, and so end up with what home has.
TEST_F(ContendedAttr, ChangedAtOnce_NoTwoChangesHaveOneNumber) {
  constexpr size_t kChanges = 1000, kThreads = 6;
  mount_.volume->components().backups.tell_all();
  std::mutex mutex;
  std::set<uint64_t> numbers;
  for (TreeMount* mount : {&mount_, &other_})
    mount->volume->components().rpc.before_request = [&](uint16_t brick, const wire::Request& request) {
      if (brick == 2 && request.header().op == static_cast<uint16_t>(wire::Op::kSetattr)) {
        wire::SetattrBody body;
        std::memcpy(&body, request.body().data(), sizeof body);
        std::lock_guard lock(mutex);
        numbers.insert(body.change);
      }
      return Result<void>();
    };
  std::vector<std::jthread> threads;
  for (uint32_t i = 0; i < kThreads; ++i)
    threads.emplace_back([i, &volume = *(i % 2 ? mount_ : other_).volume, dir = i % 2 ? dir_ : others_] {
      wire::Attr attr{};
      attr.mode = 0700 + i;
      for (size_t n = 0; n < kChanges; ++n)
        EXPECT_EQ(code(volume.setattr(dir, nullptr, attr, wire::kSetMode, kRoot)), 0);
    });
  threads.clear();
  for (TreeMount* mount : {&mount_, &other_}) mount->volume->components().rpc.before_request = nullptr;
  EXPECT_EQ(numbers.size(), kChanges * kThreads);
}

TEST_F(ContendedAttr, TimesSetWhileCopiesAreMadeInIt_AreWhatWasSet) {
  std::atomic<bool> is_done = false;
  const std::jthread maker = make_copies_at_home(is_done);
  for (wire::Attr attr{}; !is_done;) {
    ++attr.mtime;
    ASSERT_EQ(mount_.volume->setattr(dir_, nullptr, attr, wire::kSetMtime, kRoot).value().attr.mtime, attr.mtime);
  }
}

TEST_F(ContendedAttr, NamesRemovedWhileCopiesAreMadeInIt_EachChangesItsTime) {
  std::atomic<bool> is_done = false;
  const std::jthread maker = make_copies_at_home(is_done);
  const std::string name = cluster_.name_at(1, dir_);
  for (bool is_file = true; !is_done; is_file = !is_file) {
    if (is_file) mount_.file(dir_, name);
    else mount_.directory(dir_, name);
    ASSERT_EQ(code(mount_.volume->setattr(dir_, nullptr, {}, wire::kSetMtime, kRoot)), 0);
    ASSERT_EQ(code(is_file ? mount_.volume->unlink(dir_, name, kRoot) : mount_.volume->rmdir(dir_, name, kRoot)), 0);
    ASSERT_NE(mount_.volume->getattr(dir_, nullptr, kRoot).value().attr.mtime, 0) << is_file;
  }
}

// What voldfs does to a member's copy is no change that a user has made.
TEST_F(ContendedAttr, CopyIsMadeInItOnAMember_CtimeStays) {
  other_.file(others_, cluster_.name_at(2, others_));
  const dht::NodePtr below = other_.directory(others_, cluster_.name_at(1, others_, "below"));
  const auto ctime = [this] {
    TreeMount fresh(cluster_);
    const wire::Attr attr = fresh.volume->lookup(fresh.root, name_, kRoot).value().attr;
    return std::pair(attr.ctime, attr.ctime_ns);
  };
  const auto before = ctime();
  other_.file(below, cluster_.name_at(2, below));
  EXPECT_EQ(ctime(), before);
}

INSTANTIATE_TEST_SUITE_P(Away, DirectoryAttrFault, testing::Range<uint16_t>(1, 4), testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Away, DirectoryChangeFault, testing::Values<uint16_t>(2, 3),
                         testing::PrintToStringParamName());

}  // namespace
}  // namespace voldfs::test
