#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fs.h>

#include <atomic>
#include <fstream>
#include <map>
#include <set>
#include <thread>

#include "dht/route/backup_copies.h"
#include "dht/listing/dir_stream.h"
#include "tests/lib/cluster.h"

namespace voldfs::test {
namespace {

Id make_file(dht::Volume& volume, const dht::NodePtr& dir, const std::string& name) {
  auto made = volume.create(dir, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
  EXPECT_EQ(code(made), 0) << name;
  if (!made) return {};
  volume.release(made->file, kRoot);
  return made->entry.node->id();
}

// Reads on from `cookie`, at most `at_most` entries, adding their names; the cookie behind them, 0: that was the end.
uint64_t read_some(dht::Volume& volume, dht::DirStream& stream, uint64_t cookie, size_t at_most,
                   std::multiset<std::string>& names, int expected = 0) {
  size_t taken = 0;
  auto done = volume.read_directory(stream, cookie, 0, kRoot, [&](const dht::ListedEntry& entry) {
    if (taken == at_most) return false;
    ++taken;
    cookie = entry.cookie;
    if (entry.name != "." && entry.name != "..") names.insert(entry.name);
    return true;
  });
  EXPECT_EQ(code(done), expected);
  return taken == at_most ? cookie : 0;
}

class Readdir : public testing::Test {
 protected:
  static constexpr int kFiles = 1500;

  std::multiset<std::string> fill(dht::Volume& volume, const dht::NodePtr& dir) {
    std::multiset<std::string> names;
    for (int i = 0; i < kFiles; ++i) {
      names.insert("file" + std::to_string(i));
      make_file(volume, dir, "file" + std::to_string(i));
    }
    return names;
  }
};

TEST_F(Readdir, InSmallReplies_EveryNameOnce) {
  Cluster cluster{{.bricks = 3}};
  auto volume = cluster.mount();
  auto dir = volume->mkdir(volume->root(), "dir", 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  const auto expected = fill(*volume, dir->node);
  for (const bool reopen : {false, true}) {  // positions hold for another open too
    std::multiset<std::string> names;
    auto stream = volume->open_directory(dir->node, kRoot);
    uint64_t cookie = 0;
    do {
      if (reopen) stream = volume->open_directory(dir->node, kRoot);
      cookie = read_some(*volume, **stream, cookie, 97, names);
    } while (cookie != 0);
    EXPECT_EQ(names, expected);
  }
}

TEST_F(Readdir, WhileNamesComeAndGo_TheOthersOnce) {
  Cluster cluster{{.bricks = 2}};
  auto volume = cluster.mount();
  auto dir = volume->mkdir(volume->root(), "dir", 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  const auto expected = fill(*volume, dir->node);
  auto stream = volume->open_directory(dir->node, kRoot);
  std::multiset<std::string> names;
  uint64_t cookie = 0;
  int round = 0;
  do {
    cookie = read_some(*volume, **stream, cookie, 100, names);
    const std::string passing = "passing" + std::to_string(round++);
    make_file(*volume, dir->node, passing);
    const std::string renamed = passing + "-renamed";
    const int changed = round % 2 == 0 ? code(volume->unlink(dir->node, passing, kRoot))
                                       : code(volume->rename(dir->node, passing, dir->node, renamed, 0, kRoot));
    EXPECT_EQ(changed, 0);
  } while (cookie != 0);
  std::erase_if(names, [](const std::string& name) { return name.starts_with("passing"); });
  EXPECT_EQ(names, expected);
}

TEST_F(Readdir, WhileTwoFilesChangeNames_EachHasItsOwnAttributes) {
  Cluster cluster{{.bricks = 1}};
  const auto volume = cluster.mount(), other = cluster.mount();
  std::map<Id, uint32_t> modes;
  for (const auto& [name, mode] : {std::pair("a", S_IFREG | 0600), std::pair("b", S_IFREG | 0400)})
    modes[other->mknod(other->root(), name, mode, 0, kRoot)->node->id()] = mode;
  std::atomic<bool> is_done = false;
  const std::jthread exchanger([&] {
    for (int i = 0; i < 2'000; ++i)
      EXPECT_EQ(code(other->rename(other->root(), "a", other->root(), "b", RENAME_EXCHANGE, kRoot)), 0);
    is_done = true;
  });
  int mixed = 0;
  while (!is_done) {
    const auto stream = volume->open_directory(volume->root(), kRoot).value();
    const auto listed = volume->read_directory(*stream, 0, 4096, kRoot, [&](const dht::ListedEntry& each) {
      mixed += each.has_attr && each.entry.attr.mode != modes[each.entry.node->id()];
      return true;
    });
    EXPECT_EQ(code(listed), 0);
  }
  EXPECT_EQ(mixed, 0);
}

TEST_F(Readdir, Adopted_FilesOfAllBricks_OnceAndFound) {
  Cluster cluster{{.bricks = 2, .adopt = true}};
  std::multiset<std::string> expected;
  for (uint16_t ordinal = 1; ordinal <= 2; ++ordinal) {
    for (int i = 0; i < 20; ++i) {
      const std::string name = "old" + std::to_string(ordinal) + "-" + std::to_string(i);
      std::ofstream(cluster.brick_path(ordinal) / name) << "content";
      expected.insert(name);
    }
    std::ofstream(cluster.brick_path(ordinal) / "both") << ordinal;
  }
  expected.insert("both");
  cluster.start_all();
  auto volume = cluster.mount();
  ASSERT_EQ(volume->root()->record().epoch, 0u);
  auto stream = volume->open_directory(volume->root(), kRoot);
  std::multiset<std::string> names;
  while (read_some(*volume, **stream, 0, 1000, names) != 0) {
  }
  EXPECT_EQ(names, expected);
  for (const std::string& name : expected) EXPECT_EQ(code(volume->lookup(volume->root(), name, kRoot)), 0) << name;
  EXPECT_EQ(code(volume->lookup(volume->root(), "none", kRoot)), ENOENT);
  EXPECT_EQ(code(volume->create(volume->root(), "old1-3", 0644, O_CREAT | O_EXCL | O_RDWR, kRoot)), EEXIST);
}

// As a kernel does that has had no room for all it was given.
TEST_F(Readdir, Adopted_ReadAgainFromBefore_ShowsTheSameAgain) {
  Cluster cluster{{.bricks = 2, .adopt = true}};
  for (int i = 0; i < 20; ++i) std::ofstream(cluster.brick_path(1) / ("old" + std::to_string(i))) << "content";
  cluster.start_all();
  auto volume = cluster.mount();
  auto stream = volume->open_directory(volume->root(), kRoot);
  std::multiset<std::string> before, names, again;
  const uint64_t cookie = read_some(*volume, **stream, 0, 5, before);
  ASSERT_NE(cookie, 0u);
  EXPECT_NE(read_some(*volume, **stream, cookie, 5, names), 0u);
  EXPECT_NE(read_some(*volume, **stream, cookie, 5, again), 0u);
  EXPECT_EQ(names, again);
}

// To the kernel an empty reply is the end.
TEST_F(Readdir, Adopted_PagesThatShowNothing_AreNotTheEnd) {
  Cluster cluster{{.bricks = 3, .adopt = true}};
  std::multiset<std::string> expected;
  const auto put = [&](const std::string& name, std::initializer_list<uint16_t> bricks) {
    for (const uint16_t brick : bricks) std::ofstream(cluster.brick_path(brick) / name) << "content";
    expected.insert(name);
  };
  for (int i = 0; i < 200; ++i) put("twice" + std::to_string(i), {1, 2});
  for (int i = 0; i < 20; ++i) put("last" + std::to_string(i), {3});
  cluster.start_all();
  auto volume = cluster.mount();
  auto stream = volume->open_directory(volume->root(), kRoot);
  std::multiset<std::string> names;
  uint64_t cookie = 0;
  for (bool is_end = false; !is_end;) {
    is_end = true;
    auto done = volume->read_directory(**stream, cookie, 4096, kRoot, [&](const dht::ListedEntry& entry) {
      is_end = false;
      cookie = entry.cookie;
      if (entry.name != "." && entry.name != "..") names.insert(entry.name);
      return true;
    });
    ASSERT_EQ(code(done), 0);
  }
  EXPECT_EQ(names, expected);
}

class ReaddirFault : public Readdir {};

// As knfsd reads. The brick that was down comes last for those too who go on.
TEST_F(ReaddirFault, BrickDownAtFirst_EachReplyByAnotherOpen_EveryNameOnce) {
  Cluster cluster{{.bricks = 3}};
  auto volume = cluster.mount();
  auto dir = volume->mkdir(volume->root(), cluster.name_at(2, volume->root()), 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  const auto expected = fill(*volume, dir->node);
  std::multiset<std::string> names;
  const auto go_on = [&](uint64_t cookie) {
    auto stream = volume->open_directory(dir->node, kRoot);
    return read_some(*volume, **stream, cookie, 97, names);
  };
  cluster.kill(1);
  uint64_t cookie = go_on(0);
  cluster.restart(1);
  while (cookie != 0) cookie = go_on(cookie);
  EXPECT_EQ(names, expected);
}

TEST_F(ReaddirFault, BrickDown_OthersThenEIO_NeverAShortList) {
  Cluster cluster{{.bricks = 2}};
  auto volume = cluster.mount(client::OnBrickDown::kError, 0);
  auto dir = volume->mkdir(volume->root(), cluster.name_at(1, volume->root()), 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  const std::string on1 = cluster.name_at(1, dir->node), on2 = cluster.name_at(2, dir->node);
  make_file(*volume, dir->node, on1);
  make_file(*volume, dir->node, on2);
  cluster.kill(1);
  auto stream = volume->open_directory(dir->node, kRoot);
  std::multiset<std::string> names;
  (void)read_some(*volume, **stream, 0, 100, names, EIO);
  EXPECT_EQ(names, std::multiset<std::string>{on2});
  // The path goes on over the directory's backup; what is on the brick that is down is no "no such file".
  auto found = volume->lookup(volume->root(), dir->node->name().name, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(found->node, dir->node);
  EXPECT_EQ(code(volume->lookup(dir->node, on2, kRoot)), 0);
  EXPECT_EQ(code(volume->lookup(dir->node, on1, kRoot)), EIO);
  EXPECT_EQ(code(volume->lookup(dir->node, cluster.name_at(1, dir->node, "missing"), kRoot)), EIO);
  make_file(*volume, dir->node, cluster.name_at(2, dir->node, "new"));
  cluster.restart(1);
  names.clear();
  auto again = cluster.mount();
  auto listed = again->lookup(again->root(), dir->node->name().name, kRoot);
  ASSERT_EQ(code(listed), 0);
  auto whole = again->open_directory(listed->node, kRoot);
  (void)read_some(*again, **whole, 0, 100, names);
  EXPECT_EQ(names, (std::multiset<std::string>{on1, on2, cluster.name_at(2, dir->node, "new")}));
}

// Who saves what is left after a disk has died goes through the tree: he must find the way to what is whole. The last
// brick has something in the inner directories, and is only on the way to it in the outer ones.
TEST_F(ReaddirFault, BrickDown_ItsDirectoriesAreListedWhereOthersHaveSomethingBelow) {
  for (const uint16_t bricks : {uint16_t{2}, uint16_t{3}}) {
    Cluster cluster{{.bricks = bricks}};
    auto volume = cluster.mount(client::OnBrickDown::kError, 0);
    const dht::NodePtr root = volume->root();
    const std::string outer = cluster.name_at(1, root, "outer");
    const std::multiset<std::string> expected{outer, cluster.name_at(1, root, "also"), cluster.name_at(2, root)};
    std::string inner, file;
    for (const std::string& name : expected) {
      const auto above = volume->mkdir(root, name, 0755, kRoot);
      ASSERT_EQ(code(above), 0);
      const auto dir = volume->mkdir(above->node, cluster.name_at(1, above->node), 0755, kRoot);
      ASSERT_EQ(code(dir), 0);
      const std::string whole = cluster.name_at(bricks, dir->node, "file");
      make_file(*volume, dir->node, whole);
      if (name == outer) inner = dir->node->name().name, file = whole;
    }
    volume->components().backups.tell_all();
    cluster.kill(1);

    std::multiset<std::string> names;
    auto stream = volume->open_directory(root, kRoot);
    const uint64_t cookie = read_some(*volume, **stream, 0, 4, names);  // ".", "..", and two of the three
    EXPECT_NE(cookie, 0u);
    (void)read_some(*volume, **stream, cookie, 100, names, EIO);
    EXPECT_EQ(names, expected);
    dht::NodePtr dir = root;
    for (const std::string& name : {outer, inner}) {
      const auto found = volume->lookup(dir, name, kRoot);
      ASSERT_EQ(code(found), 0) << name;
      dir = found->node;
      names.clear();
      stream = volume->open_directory(dir, kRoot);
      (void)read_some(*volume, **stream, 0, 100, names, EIO);
      EXPECT_EQ(names, (std::multiset<std::string>{name == outer ? inner : file}));
    }
  }
}

// Two names of one brick are in transactions, about which another one is asked. That goes down when the first name is
// listed already.
TEST_F(ReaddirFault, OtherBrickDown_InTheMiddleOfTheNames_NoneIsListedTwice) {
  Cluster cluster{{.bricks = 3}};
  auto volume = cluster.mount();
  const dht::NodePtr root = volume->root();
  for (const char* const prefix : {"a", "b"}) {
    const std::string on1 = cluster.name_at(1, root, prefix), on2 = cluster.name_at(2, root, prefix);
    make_file(*volume, root, on1);
    make_file(*volume, root, on2);
    auto victim = cluster.mount();
    std::atomic<bool> dead = false;
    victim->components().rpc.before_request = [&dead](uint16_t, const wire::Request& request) -> Result<void> {
      wire::Request copy = request;
      if (copy.header().op == static_cast<uint16_t>(wire::Op::kTxnCommit)) dead = true;
      return dead ? fail(EIO) : Result<void>{};
    };
    EXPECT_EQ(code(victim->rename(victim->root(), on1, victim->root(), on2, RENAME_EXCHANGE, kRoot)), EIO);
    victim.reset();
  }
  int asked = 0;
  volume->components().rpc.before_request = [&asked](uint16_t, const wire::Request& request) -> Result<void> {
    wire::Request copy = request;
    const bool asks = copy.header().op == static_cast<uint16_t>(wire::Op::kTxnStatus);
    return asks && ++asked == 2 ? fail(EHOSTDOWN) : Result<void>{};
  };
  std::multiset<std::string> names;
  auto stream = volume->open_directory(root, kRoot);
  (void)read_some(*volume, **stream, 0, 100, names, EIO);
  EXPECT_EQ(names.size(), 1u);
  volume->components().rpc.before_request = nullptr;
}

TEST(OpenDirectories, ManyThatAreHalfRead_KeepBoundedPagesAndGoOn) {
  constexpr size_t kFiles = 400, kStreams = 300;
  Cluster cluster(Cluster::Options{});
  const auto volume = cluster.mount();
  for (size_t i = 0; i < kFiles; ++i)
    ASSERT_TRUE(volume->mknod(volume->root(), std::string(240, 'f') + std::to_string(i), S_IFREG, 0, {}));
  std::vector<std::shared_ptr<dht::DirStream>> streams;
  uint64_t cookie = 0;
  size_t listed = 0;
  const auto read_up_to = [&](size_t count) {
    return volume->read_directory(*streams.back(), cookie, 0, {}, [&](const dht::ListedEntry& entry) {
      if (listed == count) return false;
      cookie = entry.cookie, ++listed;
      return true;
    });
  };
  while (streams.size() < kStreams) {
    streams.push_back(*volume->open_directory(volume->root(), {}));
    cookie = listed = 0;
    ASSERT_TRUE(read_up_to(3));
  }
  EXPECT_GT(*volume->components().kept_page_bytes, dht::DirStream::kKeptBytesMax / 2);
  EXPECT_LE(*volume->components().kept_page_bytes, dht::DirStream::kKeptBytesMax);
  ASSERT_TRUE(read_up_to(SIZE_MAX));
  EXPECT_EQ(listed, kFiles + 2);
  streams.clear();
  EXPECT_EQ(*volume->components().kept_page_bytes, 0u);
}

}  // namespace
}  // namespace voldfs::test
