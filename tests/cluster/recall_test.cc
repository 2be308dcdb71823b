#include <fcntl.h>
#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <future>

#include "tests/lib/meanwhile.h"
#include "tests/lib/mount.h"
#include "tests/lib/steps.h"

// What a mount's kernel is made to drop when another mount changes something.
namespace voldfs::test {
namespace {

class CountingCaches final : public dht::Caches {
 public:
  void drop_attributes(const dht::NodePtr&) override { ++attributes; }
  void drop_open(const dht::NodePtr&) override { ++files; }
  void drop_names(const Id&) override {
    ++names;
    if (is_armed.exchange(false)) before_acknowledging();
  }
  void drop_all() override { ++all; }
  std::atomic<int> attributes = 0, files = 0, names = 0, all = 0;
  std::function<void()> before_acknowledging;  // once, when armed
  std::atomic<bool> is_armed = false;
};

class Recall : public testing::Test {
 protected:
  Recall() {
    name_ = cluster_.name_at(1, other_.root);
    other_.file(other_.root, name_);
    mount_.volume->set_caches(&caches_);
  }
  // By the other mount, after this one has looked at the file.
  void change(const std::function<int(const dht::NodePtr& file)>& change) {
    const auto seen = mount_.volume->lookup(mount_.root, name_, kRoot);
    ASSERT_EQ(code(seen), 0);
    caches_.files = caches_.names = 0;
    EXPECT_EQ(change(other_.volume->lookup(other_.root, name_, kRoot)->node), 0);
    EXPECT_EQ(caches_.files, 1);
  }
  dht::NodePtr others(const std::string& name) { return other_.volume->lookup(other_.root, name, kRoot)->node; }
  void touch(const dht::NodePtr& others) {
    EXPECT_EQ(code(other_.volume->setattr(others, nullptr, {}, wire::kSetMtimeNow, kRoot)), 0);
  }

  CountingCaches caches_;
  Cluster cluster_{Cluster::Options{.bricks = 1}};
  TreeMount mount_{cluster_}, other_{cluster_};
  std::string name_;
};

TEST_F(Recall, FileWritten_NamesStay) {
  change([this](const dht::NodePtr& node) {
    auto file = other_.volume->open(node, O_RDWR, kRoot);
    const std::vector<std::byte> data(4);
    const int done = code(other_.volume->write(*file, 0, data, 0, kRoot));
    other_.volume->release(*file, kRoot);
    return done;
  });
  EXPECT_EQ(caches_.names, 0);
}

// The kernel goes by the owner that it knows, until it comes by a name.
TEST_F(Recall, FilesOwnerOrPermissionsChanged_NamesGo) {
  wire::Attr attr{};
  attr.uid = 1000, attr.mode = 0600;
  for (const uint32_t what : {wire::kSetUid, wire::kSetMode}) {
    change([&](const dht::NodePtr& node) { return code(other_.volume->setattr(node, nullptr, attr, what, kRoot)); });
    EXPECT_GT(caches_.names, 0);
  }
}

// The kernel keeps every ACL that it is told, and no change would recall this one.
TEST_F(Recall, AclAnsweredWithoutAGrant_IsDroppedAtOnce) {
  constexpr std::string_view kAcl = "system.posix_acl_default";
  server::Faults& faults = cluster_.brick(1).faults();
  other_.directory(other_.root, "dir");
  const dht::NodePtr dir = mount_.volume->lookup(mount_.root, "dir", kRoot)->node, others_dir = others("dir");
  touch(others_dir);  // from here on there is nothing to recall
  faults.dial(wire::Op::kGetxattr).hold_before = 1;
  auto asked = std::async(std::launch::async, [&] { return code(mount_.volume->getxattr(dir, kAcl, kRoot)); });
  EXPECT_TRUE(wait_until(20'000, [&] { return faults.held == 1; }));
  touch(others_dir);
  caches_.attributes = 0;
  faults.release = true;
  EXPECT_EQ(asked.get(), ENODATA);
  EXPECT_EQ(caches_.attributes, 1);
  EXPECT_EQ(code(mount_.volume->getxattr(dir, kAcl, kRoot)), ENODATA);
  EXPECT_EQ(caches_.attributes, 1);
}

// The kernel keeps the new name for as long as it was to keep the old one.
TEST_F(Recall, OwnRenameAnsweredWithoutAGrant_NamesGo) {
  server::Faults& faults = cluster_.brick(1).faults();
  const dht::NodePtr to = mount_.directory(mount_.root, "to"), others_to = others("to");
  touch(others_to);  // from here on there is nothing to recall
  faults.dial(wire::Op::kRename).hold_before = 1;
  auto renamed = std::async(std::launch::async,
                            [&] { return code(mount_.volume->rename(mount_.root, name_, to, "new", 0, kRoot)); });
  EXPECT_TRUE(wait_until(20'000, [&] { return faults.held == 1; }));
  touch(others_to);
  caches_.names = 0;
  faults.release = true;
  ASSERT_EQ(renamed.get(), 0);
  EXPECT_EQ(caches_.names, 1);
  ASSERT_EQ(code(mount_.volume->rename(to, "new", to, "newer", 0, kRoot)), 0);
  EXPECT_EQ(caches_.names, 1);
}

// The kernel dates names when it links them, which may be behind drop_all().
TEST_F(Recall, ConnectionLostWhileAListingIsOnItsWay_NamesGoOnceMore) {
  std::array<dht::DeliveredPages::Page, 2> pages;  // one is on its way all the time
  size_t begun = 0;
  const auto deliver = [&] {
    pages[++begun % pages.size()].begin(mount_.volume->delivered_pages(), mount_.root->id());
  };
  deliver();
  ASSERT_EQ(caches_.names, 0);
  cluster_.brick(1).cut_connections();
  EXPECT_TRUE(wait_until(20'000, [&] {
    deliver();
    return caches_.names > 0;
  }));
  EXPECT_EQ(caches_.all, 1);
}

// The kernel would put what he reads on into the listing that it makes for the others.
TEST_F(Recall, SomebodyReadsSinceBeforeAChange_OthersDoWithoutTheKernelsListing) {
  const auto read = [this] {
    const auto stream = mount_.volume->open_directory(mount_.root, kRoot).value();
    EXPECT_EQ(code(mount_.volume->read_directory(*stream, 0, 0, kRoot, [](const auto&) { return true; })), 0);
    return stream;
  };
  const auto use = [&] { return mount_.volume->listing_use(*read()); };
  auto early = read();
  EXPECT_EQ(use(), dht::ListingUse::kKept);
  other_.file(other_.root, "new");
  for (int i = 0; i < 2; ++i) EXPECT_EQ(use(), dht::ListingUse::kUnused);
  early.reset();
  EXPECT_EQ(use(), dht::ListingUse::kRenewed);
  EXPECT_EQ(use(), dht::ListingUse::kKept);
}

// Its kernel may keep that the name is missing, by home's word of before; and home does not recall a mount's own
// change.
TEST(RecallAcrossBricks, OtherMakesANameRightWhenTheMountHasBroughtTheDirectory_NamesGo) {
  constexpr uint16_t kHome = 1, kJoins = 2;
  CountingCaches caches, slow_caches;
  Cluster cluster({.bricks = 2, .dir_copies = 1});
  TreeMount mount(cluster), other(cluster), slow(cluster);
  mount.volume->set_caches(&caches), slow.volume->set_caches(&slow_caches);
  const std::string dir_name = cluster.name_at(kHome, mount.root);
  const dht::NodePtr dir = mount.directory(mount.root, dir_name);
  const std::string name = cluster.name_at(kJoins, dir, "other");
  const dht::NodePtr others = other.volume->lookup(other.root, dir_name, kRoot)->node;
  const dht::NodePtr slows = slow.volume->lookup(slow.root, dir_name, kRoot)->node;
  std::future<void> made;
  slow_caches.before_acknowledging = [&] {
    made = std::async(std::launch::async, [&] { other.file(others, name); });
    EXPECT_TRUE(wait_until(20'000, [&] { return exists(cluster.brick_path(kJoins) / dir_name / name); }));
  };
  const auto hear_of_growth = [&] {
    EXPECT_EQ(code(other.volume->impl().home_record(others, kRoot)), 0);
    EXPECT_EQ(code(slow.volume->impl().home_record(slows, kRoot)), 0);
    EXPECT_EQ(code(slow.volume->lookup(slows, name, kRoot)), ENOENT);  // which is recalled when the directory comes
    slow_caches.is_armed = true;
    caches.names = 0;
  };
  const Meanwhile meanwhile(mount, {{wire::Op::kCreate, kJoins, hear_of_growth}});
  mount.file(dir, cluster.name_at(kJoins, dir, "own"));
  ASSERT_TRUE(made.valid());
  made.get();
  EXPECT_GT(caches.names, 0);
}

// The commit is at another brick, and takes back nothing of this one.
TEST(RecallAcrossBricks, ListingWithANameThatIsBeingRenamed_IsNotKept) {
  Cluster cluster({.bricks = 2});
  TreeMount mount(cluster), other(cluster);
  const std::string from = cluster.name_at(1, other.root, "from"), to = cluster.name_at(2, other.root, "to");
  other.file(other.root, from), other.file(other.root, cluster.name_at(2, other.root));
  const auto is_kept = [&mount] {
    const auto stream = mount.volume->open_directory(mount.root, kRoot);
    EXPECT_EQ(code(mount.volume->read_directory(**stream, 0, 0, kRoot, [](const dht::ListedEntry&) { return true; })),
              0);
    return mount.volume->is_listing_current(mount.root);
  };
  ASSERT_TRUE(wait_until(20'000, is_kept));
  const Meanwhile meanwhile(other, {{wire::Op::kTxnCommit, 0, [&] { EXPECT_FALSE(is_kept()); }}});
  other.file(other.root, to);
  EXPECT_EQ(other.rename(from, to, RENAME_EXCHANGE), 0);
  EXPECT_TRUE(meanwhile.all_done());
}

}  // namespace
}  // namespace voldfs::test
