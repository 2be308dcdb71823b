#include <fcntl.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <thread>

#include "dht/route/backup_copies.h"
#include "tests/lib/check.h"
#include "tests/lib/meanwhile.h"
#include "tests/lib/mount.h"

// A directory of some ten files, as tar(1) makes it and ls(1) reads it: what it costs does not grow with the volume,
// but for the one question for each brick that it comes to.
namespace voldfs::test {
namespace {

constexpr size_t kSmallFiles = 10;

class SmallDirectory : public testing::TestWithParam<size_t> {
 protected:
  // As many bricks as there can be for the files. Not the backup, if there are others: it hears of the set by itself.
  std::vector<uint16_t> bricks_of(const dht::NodePtr& dir) const {
    const wire::DirRecord record = dir->record();
    std::vector<uint16_t> ordinals{record.home};
    for (uint16_t ordinal = 1; ordinal <= cluster_.count() && ordinals.size() < kSmallFiles; ++ordinal)
      if (ordinal != record.home && (ordinal != record.backup || cluster_.count() == 2)) ordinals.push_back(ordinal);
    return ordinals;
  }
  // The kernel looks for the name first, and at the directory afterwards.
  void make(TreeMount& mount, const dht::NodePtr& dir, const std::string& name) {
    EXPECT_EQ(code(mount.volume->lookup(dir, name, kRoot)), ENOENT);
    mount.file(dir, name);
    stat(mount, dir);
  }
  static void stat(TreeMount& mount, const dht::NodePtr& dir) {
    EXPECT_EQ(code(mount.volume->getattr(dir, nullptr, kRoot)), 0);
  }
  static size_t list(TreeMount& mount, const dht::NodePtr& dir, uint32_t attr_room) {
    stat(mount, dir);
    auto stream = mount.volume->open_directory(dir, kRoot);
    uint64_t cookie = 0;
    size_t entries = 0;
    for (size_t before = SIZE_MAX; entries != before;) {
      before = entries;
      const auto read = mount.volume->read_directory(**stream, cookie, attr_room, kRoot, [&](const auto& entry) {
        cookie = entry.cookie;
        return ++entries != 0;
      });
      EXPECT_EQ(code(read), 0);
    }
    stat(mount, dir);
    return entries - 2;
  }
  template <class Act>
  void expect_rounds(TreeMount& mount, const char* what, int expected, const Act& act) {
    const RequestCount requests(*mount.volume);
    act();
    EXPECT_EQ(requests.rounds(), expected) << what << ", " << requests.count() << " requests";
  }

  Cluster cluster_{Cluster::Options{.bricks = GetParam()}};
  TreeMount mount_{cluster_};
};

TEST_P(SmallDirectory, RoundTrips_GrowByOneForEachBrickThatJoins) {
  const dht::NodePtr dir = mount_.directory(mount_.root, "dir");
  const std::vector<uint16_t> bricks = bricks_of(dir);
  const int joined = static_cast<int>(bricks.size()) - 1;
  std::vector<std::string> names;
  for (size_t i = 0; i < kSmallFiles; ++i)
    names.push_back(cluster_.name_at(bricks[i % bricks.size()], dir, "f" + std::to_string(i) + "-"));

  expect_rounds(mount_, "create", kSmallFiles + joined, [&] {
    for (const std::string& name : names) make(mount_, dir, name);
  });
  expect_rounds(mount_, "create once more", kSmallFiles, [&] {
    for (const uint16_t brick : bricks)
      for (size_t i = 0; i < kSmallFiles / bricks.size(); ++i)
        make(mount_, dir, cluster_.name_at(brick, dir, "more" + std::to_string(i) + "-"));
  });
  expect_rounds(mount_, "ls", 1, [&] { EXPECT_EQ(list(mount_, dir, 0), 2 * kSmallFiles); });
  mount_.volume->components().backups.tell_all();  // or the backup may be hearing of the directory right then
  expect_rounds(mount_, "chmod", 2, [&] {
    wire::Attr attr{};
    attr.mode = 0700;
    EXPECT_EQ(code(mount_.volume->setattr(dir, nullptr, attr, wire::kSetMode, kRoot)), 0);
  });

  TreeMount other(cluster_);
  dht::NodePtr others;
  expect_rounds(other, "another's lookup", 2, [&] { others = other.volume->lookup(other.root, "dir", kRoot)->node; });
  expect_rounds(other, "another's ls -l", 1, [&] { EXPECT_EQ(list(other, others, 32u << 10), 2 * kSmallFiles); });
  expect_rounds(other, "another's create", kSmallFiles, [&] {
    for (size_t i = 0; i < kSmallFiles; ++i)
      other.file(others, cluster_.name_at(bricks[i % bricks.size()], dir, "other" + std::to_string(i) + "-"));
  });

  for (const std::string& name : other.names(others)) EXPECT_EQ(code(other.volume->unlink(others, name, kRoot)), 0);
  expect_rounds(other, "rmdir", 3, [&] { EXPECT_EQ(code(other.volume->rmdir(other.root, "dir", kRoot)), 0); });
  mount_.directory(mount_.root, "dir2");
  expect_rounds(mount_, "rmdir of what home alone has", 1,
                [&] { EXPECT_EQ(code(mount_.volume->rmdir(mount_.root, "dir2", kRoot)), 0); });
  mount_.volume->components().backups.tell_all();
  EXPECT_EQ(check_bricks(cluster_), "");
}

INSTANTIATE_TEST_SUITE_P(Bricks, SmallDirectory, testing::Values(2, 64), testing::PrintToStringParamName());

// Home lets a brick join, and the directory comes there with the first name. What happens in between.
class JoiningBrick : public testing::Test {
 protected:
  static constexpr uint16_t kJoins = 3;

  // At home on brick 1, with its backup on 2.
  std::string name_of_directory(const std::string& prefix = "d") const {
    for (int i = 0;; ++i) {
      std::string name = prefix + std::to_string(i);
      if (cluster_.map().newest_layout().rank(kRootId, name, 2) == std::vector<uint16_t>{1, 2}) return name;
    }
  }
  int create(TreeMount& mount, const dht::NodePtr& dir, const std::string& name) {
    auto made = mount.volume->create(dir, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
    if (made) mount.volume->release(made->file, kRoot);
    return code(made);
  }
  // Right before the first name is sent there.
  int create_while(const std::function<void()>& act) {
    Meanwhile meanwhile(mount_, {{wire::Op::kCreate, kJoins, act}});
    const int result = create(mount_, dir_, name_);
    EXPECT_TRUE(meanwhile.all_done());
    return result;
  }
  void expect_tree(const Tree& expected) {
    TreeMount third(cluster_);
    const Tree found = third.tree();
    EXPECT_TRUE(matches(found, expected)) << text(found);
    for (TreeMount* mount : {&mount_, &other_}) mount->volume->components().backups.tell_all();
    EXPECT_EQ(check_bricks(cluster_), "");
  }

  Cluster cluster_{Cluster::Options{.bricks = 4}};
  TreeMount mount_{cluster_}, other_{cluster_};
  const std::string dir_name_ = name_of_directory();
  const dht::NodePtr dir_ = mount_.directory(mount_.root, dir_name_),
                     others_ = other_.volume->lookup(other_.root, dir_name_, kRoot)->node;
  const std::string name_ = cluster_.name_at(kJoins, dir_);
};

TEST_F(JoiningBrick, OtherMakesANameThereFirst_BothKnowBoth) {
  const std::string others = cluster_.name_at(kJoins, dir_, "other");
  EXPECT_EQ(create_while([&] { EXPECT_EQ(create(other_, others_, others), 0); }), 0);
  for (const std::string& name : {name_, others}) {
    EXPECT_EQ(code(mount_.volume->lookup(dir_, name, kRoot)), 0) << name;
    EXPECT_EQ(code(other_.volume->lookup(others_, name, kRoot)), 0) << name;
  }
  expect_tree({{dir_name_, dir_->id()}, {dir_name_ + "/" + name_, Id{}}, {dir_name_ + "/" + others, Id{}}});
}

// The directory is there, and its first name is not: who has made it knows all names that it had, and not this one.
TEST_F(JoiningBrick, OtherMakesANameInBetween_IsFound) {
  server::Faults& faults = cluster_.brick(kJoins).faults();
  faults.dial(wire::Op::kCreate).hold_before = 1;
  faults.any = true;
  std::thread maker([&] { EXPECT_EQ(create(mount_, dir_, name_), 0); });
  EXPECT_TRUE(wait_until(10'000, [&] { return faults.held == 1; }));
  const std::string others = cluster_.name_at(kJoins, dir_, "other");
  EXPECT_EQ(create(other_, others_, others), 0);
  faults.release = true;
  maker.join();
  EXPECT_EQ(code(mount_.volume->lookup(dir_, others, kRoot)), 0);
}

TEST_F(JoiningBrick, OtherMakesANameWhileAFileIsRenamedIntoIt_IsFound) {
  const std::string from = cluster_.name_at(kJoins, mount_.root, "from");
  const std::string to = cluster_.name_at(dir_->record().home, dir_), others = cluster_.name_at(kJoins, dir_, "other");
  mount_.file(mount_.root, from);
  server::Faults& faults = cluster_.brick(kJoins).faults();
  faults.dial(wire::Op::kSettle).hold_before = 1;
  std::thread mover([&] { EXPECT_EQ(code(mount_.volume->rename(mount_.root, from, dir_, to, 0, kRoot)), 0); });
  EXPECT_TRUE(wait_until(10'000, [&] { return faults.held == 1; }));
  EXPECT_EQ(code(other_.volume->components().directories.home_record(others_, kRoot)),
            0);  // or it would ask home to let the set grow
  EXPECT_EQ(create(other_, others_, others), 0);
  faults.release = true;
  mover.join();
  EXPECT_EQ(code(mount_.volume->lookup(dir_, others, kRoot)), 0);
}

TEST_F(JoiningBrick, DirectoryIsRemoved_MakerHearsSo) {
  const int result = create_while([&] { EXPECT_EQ(code(other_.volume->rmdir(other_.root, dir_name_, kRoot)), 0); });
  EXPECT_EQ(result, ENOENT);
  expect_tree({});
}

TEST_F(JoiningBrick, ClientDies_DirectoryIsAsBefore) {
  {
    TreeMount victim(cluster_);
    const dht::NodePtr dir = victim.volume->lookup(victim.root, dir_name_, kRoot)->node;
    die_after(*victim.volume, 1);
    EXPECT_EQ(create(victim, dir, name_), EIO);
  }
  {
    TreeMount third(cluster_);
    EXPECT_EQ(third.tree(), (Tree{{dir_name_, dir_->id()}}));
  }
  EXPECT_EQ(create(other_, others_, cluster_.name_at(kJoins, dir_, "other")), 0);
  EXPECT_EQ(code(mount_.volume->unlink(dir_, cluster_.name_at(kJoins, dir_, "other"), kRoot)), 0);
  EXPECT_EQ(code(mount_.volume->rmdir(mount_.root, dir_name_, kRoot)), 0);
  expect_tree({});
}

// All that is missing above the directory comes along.
TEST_F(JoiningBrick, NewTree_IsTwoRoundTripsAtAnyDepth) {
  dht::NodePtr dir = dir_;
  std::string path = dir_name_;
  Tree expected{{path, dir->id()}};
  for (int depth = 0; depth < 5; ++depth) {
    const std::string name = cluster_.name_at(1, dir, "d");
    dir = mount_.directory(dir, name);
    path += "/" + name;
    expected[path] = dir->id();
  }
  const std::string name = cluster_.name_at(kJoins, dir);
  {
    const RequestCount requests(*mount_.volume);
    expected[path + "/" + name] = mount_.file(dir, name);
    EXPECT_EQ(requests.count(), 2);
  }
  EXPECT_TRUE(std::filesystem::exists(cluster_.brick_path(kJoins) / path / name));
  // What came along as the way there gets names like any other.
  expected[dir_name_ + "/" + name_] = other_.file(others_, name_);
  expect_tree(expected);
}

TEST_F(JoiningBrick, OlderBrick_GetsTheDirectoryByItself) {
  mount_.volume->components().rpc.before_request = [](uint16_t, const wire::Request& request) -> Result<void> {
    return request.header().flags & wire::kRequestFlagBringsDirectories ? fail(EOPNOTSUPP) : Result<void>{};
  };
  EXPECT_EQ(create(mount_, dir_, name_), 0);
  mount_.volume->components().rpc.before_request = nullptr;
  expect_tree({{dir_name_, dir_->id()}, {dir_name_ + "/" + name_, Id{}}});
}

class JoiningBrickFault : public JoiningBrick {};

TEST_F(JoiningBrickFault, ClientDiesBeforeItsName_AttributesCanBeKept) {
  {
    TreeMount victim(cluster_);
    const dht::NodePtr dir = victim.volume->lookup(victim.root, dir_name_, kRoot)->node;
    die_after(*victim.volume, 1);
    EXPECT_EQ(create(victim, dir, name_), EIO);
  }
  // The first time the brick gets what the client would have brought, the second time it is asked.
  for (int i = 0; i < 2; ++i) EXPECT_EQ(code(other_.volume->getattr(others_, nullptr, kRoot)), 0);
  const RequestCount requests(*other_.volume);
  EXPECT_EQ(code(other_.volume->getattr(others_, nullptr, kRoot)), 0);
  EXPECT_EQ(requests.count(), 0);
}

TEST_F(JoiningBrickFault, BrickIsDown_OthersGoOn_AndItJoinsWhenItIsBack) {
  const auto impatient = cluster_.mount(client::OnBrickDown::kError, 0);
  const dht::NodePtr root = impatient->root(), dir = impatient->lookup(root, dir_name_, kRoot)->node;
  const dht::NodePtr other_dir = impatient->mkdir(root, name_of_directory("other"), 0755, kRoot)->node;
  cluster_.kill(kJoins);
  ASSERT_TRUE(wait_until(10'000, [&] { return !impatient->components().topology.is_up(kJoins); }));
  EXPECT_EQ(code(impatient->create(dir, name_, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot)), EIO);
  EXPECT_EQ(code(impatient->create(other_dir, cluster_.name_at(kJoins, other_dir), 0644, O_RDWR | O_CREAT, kRoot)),
            EIO);
  // It has none of their names, so that nobody waits for it.
  const auto stream = impatient->open_directory(dir, kRoot);
  EXPECT_EQ(code(impatient->read_directory(**stream, 0, 0, kRoot, [](const dht::ListedEntry&) { return true; })), 0);
  EXPECT_EQ(code(impatient->rmdir(root, other_dir->name().name, kRoot)), 0);
  const std::string elsewhere = cluster_.name_at(4, dir_);
  EXPECT_EQ(create(other_, others_, elsewhere), 0);
  cluster_.restart(kJoins);
  EXPECT_EQ(create(other_, others_, name_), 0);
  expect_tree({{dir_name_, dir_->id()}, {dir_name_ + "/" + name_, Id{}}, {dir_name_ + "/" + elsewhere, Id{}}});
}

TEST(NewDirectories, OfOneMount_ShareABucketOfTheIndex_AndOfTheTombstones) {
  Cluster cluster(Cluster::Options{.bricks = 1});
  TreeMount mount(cluster);
  for (int i = 0; i < 100; ++i) mount.directory(mount.root, std::to_string(i));
  for (int i = 0; i < 100; ++i) ASSERT_EQ(code(mount.volume->rmdir(mount.root, std::to_string(i), kRoot)), 0);
  const auto buckets = [&](const char* folder) {
    return std::distance(std::filesystem::directory_iterator(cluster.brick_path(1) / ".voldfs" / folder), {});
  };
  EXPECT_LE(buckets("index"), 2);  // with the root's
  EXPECT_EQ(buckets("tombs"), 1);
}

}  // namespace
}  // namespace voldfs::test
