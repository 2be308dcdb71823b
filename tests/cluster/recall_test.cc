#include <fcntl.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <future>

#include "fuse/coherence/kernel_coherence.h"
#include "fuse/coherence/listing_cache.h"
#include "tests/lib/fake_kernel.h"
#include "tests/lib/meanwhile.h"
#include "tests/lib/mount.h"
#include "tests/lib/steps.h"

// What a mount's kernel is made to drop when another mount changes something.
namespace voldfs::test {
namespace {

// Counts the files whose grants end, and with them their deferred closes.
class EndedGrants final : public dht::CacheListener {
 public:
  Result<void> changed(const dht::Change& change) override {
    if (change.node && (change.what & dht::Change::kGrant)) ++files;
    return {};
  }
  std::atomic<int> files = 0;
};

class Recall : public testing::Test {
 protected:
  Recall() {
    name_ = cluster_.name_at(1, other_.root);
    other_.file(other_.root, name_);
    coherence_.emplace(fuse::KernelLink{kernel_, mount_.root.get()}, mount_.volume->grants(), mount_.volume->nodes(),
                       fuse::KernelNames::Options{[] { return true; }});
    mount_.volume->listen(ended_);
    mount_.volume->listen(*coherence_);
  }
  dht::NodePtr others(const std::string& name) { return other_.volume->lookup(other_.root, name, kRoot)->node; }
  void touch(const dht::NodePtr& others) {
    EXPECT_EQ(code(other_.volume->setattr(others, nullptr, {}, wire::kSetMtimeNow, kRoot)), 0);
  }

  EndedGrants ended_;
  FakeKernel kernel_;
  std::optional<fuse::KernelCoherence> coherence_;
  Cluster cluster_{Cluster::Options{.bricks = 1}};
  TreeMount mount_{cluster_}, other_{cluster_};
  std::string name_;
};

TEST_F(Recall, FileChanged_ItsDeferredCloseEnds) {
  const auto seen = mount_.volume->lookup(mount_.root, name_, kRoot);
  ASSERT_EQ(code(seen), 0);
  touch(others(name_));
  EXPECT_EQ(ended_.files, 1);
}

// The kernel keeps every ACL that it is told, and no change would recall this one.
TEST_F(Recall, AclAnsweredWithoutAGrant_IsDroppedAtOnce) {
  constexpr std::string_view kAcl = "system.posix_acl_default";
  server::Faults& faults = cluster_.brick(1).faults();
  other_.directory(other_.root, "dir");
  const dht::NodePtr dir = mount_.volume->lookup(mount_.root, "dir", kRoot)->node, others_dir = others("dir");
  touch(others_dir);  // from here on there is nothing to recall
  faults.dial(wire::Op::kGetxattr).hold_before = 1;
  auto asked =
      std::async(std::launch::async, [&] { return code(coherence_->read_xattr(*mount_.volume, dir, kAcl, kRoot)); });
  EXPECT_TRUE(wait_until(20'000, [&] { return faults.held == 1; }));
  touch(others_dir);
  kernel_.take();
  faults.release = true;
  EXPECT_EQ(asked.get(), ENODATA);
  EXPECT_EQ(kernel_.take().size(), 1u);
  EXPECT_EQ(code(coherence_->read_xattr(*mount_.volume, dir, kAcl, kRoot)), ENODATA);
  EXPECT_EQ(kernel_.take().size(), 0u);
}

// The kernel would put what he reads on into the listing that it makes for the others.
TEST_F(Recall, SomebodyReadsSinceBeforeAChange_OthersDoWithoutTheKernelsListing) {
  const auto read = [this] {
    auto listing = fuse::open_listing(*mount_.volume, mount_.root, kRoot).value();
    EXPECT_EQ(code(mount_.volume->read_directory(*listing.stream, 0, 0, kRoot, [](const auto&) { return true; })), 0);
    return listing;
  };
  const auto use = [&] { return read().use; };
  auto early = read();
  EXPECT_EQ(use(), fuse::ListingUse::kKept);
  other_.file(other_.root, "new");
  for (int i = 0; i < 2; ++i) EXPECT_EQ(use(), fuse::ListingUse::kUnused);
  early.stream.reset();
  EXPECT_EQ(use(), fuse::ListingUse::kRenewed);
  EXPECT_EQ(use(), fuse::ListingUse::kKept);
}

// The commit is at another brick, and takes back nothing of this one.
TEST(RecallAcrossBricks, ListingWithANameThatIsBeingRenamed_IsNotKept) {
  Cluster cluster({.bricks = 2});
  TreeMount mount(cluster), other(cluster);
  const std::string from = cluster.name_at(1, other.root, "from"), to = cluster.name_at(2, other.root, "to");
  other.file(other.root, from), other.file(other.root, cluster.name_at(2, other.root));
  const auto is_kept = [&mount] {
    const auto stream = fuse::open_listing(*mount.volume, mount.root, kRoot).value().stream;
    EXPECT_EQ(code(mount.volume->read_directory(*stream, 0, 0, kRoot, [](const dht::ListedEntry&) { return true; })),
              0);
    return fuse::is_listing_current(mount.volume->grants(), mount.root);
  };
  ASSERT_TRUE(wait_until(20'000, is_kept));
  const Meanwhile meanwhile(other, {{wire::Op::kTxnCommit, 0, [&] { EXPECT_FALSE(is_kept()); }}});
  other.file(other.root, to);
  EXPECT_EQ(other.rename(from, to, RENAME_EXCHANGE), 0);
  EXPECT_TRUE(meanwhile.all_done());
}

}  // namespace
}  // namespace voldfs::test
