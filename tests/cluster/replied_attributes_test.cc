#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"

// The attributes that the replies to a mount's own changes and opens carry, and what outdates them.
namespace voldfs::test {
namespace {

// Holds back a mount's acknowledgement of the next recall, and with it the reply to the change.
class HeldRecall final : public dht::CacheListener {
 public:
  void hold_next() {
    const MutexLock lock(mutex_);
    is_armed_ = true;
  }
  bool is_holding() const {
    const MutexLock lock(mutex_);
    return acknowledge_ != nullptr;
  }
  void release() {
    MutexLock lock(mutex_);
    const auto acknowledge = std::exchange(acknowledge_, nullptr);
    lock.unlock();
    if (acknowledge) acknowledge();
  }
  Result<void> changed(const dht::Change& change) override {
    const MutexLock lock(mutex_);
    if (change.reply != nullptr && std::exchange(is_armed_, false)) acknowledge_ = change.reply->defer();
    return {};
  }

 private:
  mutable Mutex<LockLevel::kUnordered> mutex_;
  bool is_armed_ GUARDED_BY(mutex_) = false;
  std::function<void()> acknowledge_ GUARDED_BY(mutex_);
};

class RepliedAttributes : public testing::Test, public MovingVolume {
 protected:
  RepliedAttributes() : MovingVolume(2) { other_->listen(recall_); }

  static int set_mode(dht::Volume& by, const dht::NodePtr& node, uint32_t mode) {
    wire::Attr attr{};
    attr.mode = mode;
    return code(by.setattr(node, nullptr, attr, wire::kSetMode, kRoot));
  }
  wire::Attr attr() const { return volume().getattr(node_, nullptr, kRoot).value().attr; }
  int requests_of_stat() const {
    const RequestCount requests(volume());
    attr();
    return requests.count();
  }
  dht::NodePtr theirs() const { return other_->lookup(other_->root(), name_, kRoot).value().node; }
  struct stat on_disk() const {
    struct stat found {};
    EXPECT_EQ(::stat((cluster.brick_path(1) / name_).c_str(), &found), 0);
    return found;
  }
  std::string read(const dht::OpenFilePtr& file) const {
    std::string content(100, '\0');
    content.resize(volume().read(file, 0, std::as_writable_bytes(std::span(content)), kRoot).value());
    return content;
  }

  HeldRecall recall_;
  const std::unique_ptr<dht::Volume> other_ = cluster.mount();
  const std::string name_ = cluster.name_at(1, mount->root);
  const dht::NodePtr node_ = make_file(mount->root, name_, "content");
};

TEST_F(RepliedAttributes, Setattr_ServesTheNextStat_ButGivesTheKernelNoGrant) {
  EXPECT_TRUE(volume().setattr(node_, nullptr, {}, wire::kSetMode, kRoot).value().attr_grants.empty());
  EXPECT_EQ(requests_of_stat(), 0);
  EXPECT_EQ(attr().mode, S_IFREG);
  EXPECT_EQ(attr().ctime_ns, on_disk().st_ctim.tv_nsec);
  ASSERT_EQ(set_mode(*other_, theirs(), 0640), 0);
  EXPECT_EQ(attr().mode, S_IFREG | 0640);
}

TEST_F(RepliedAttributes, OwnWriteOverlapsASetattr_BothAreSeen) {
  const auto file = volume().open(node_, O_WRONLY, kRoot).value();
  const dht::NodePtr their_node = theirs();
  recall_.hold_next();
  auto changed = std::async(std::launch::async, [&] { return set_mode(volume(), node_, 0601); });
  EXPECT_TRUE(eventually([&] { return recall_.is_holding(); }));
  auto written = std::async(std::launch::async, [&] { write(file, 100, "x"); });
  EXPECT_TRUE(eventually([&] { return on_disk().st_size == 101; }));
  recall_.release();
  written.get();
  ASSERT_EQ(changed.get(), 0);
  EXPECT_EQ(attr().size, 101U);
  EXPECT_EQ(attr().mode, S_IFREG | 0601);
}

TEST_F(RepliedAttributes, AnotherMountsChangeCrossesTheReply_IsSeen) {
  const dht::NodePtr their_node = theirs();
  recall_.hold_next();
  auto ours = std::async(std::launch::async, [&] { return set_mode(volume(), node_, 0600); });
  EXPECT_TRUE(eventually([&] { return recall_.is_holding(); }));
  EXPECT_EQ(set_mode(*other_, their_node, 0640), 0);
  recall_.release();
  ASSERT_EQ(ours.get(), 0);
  EXPECT_EQ(attr().mode, S_IFREG | 0640);
}

TEST_F(RepliedAttributes, ReplayedReply_IsNotKept) {
  cluster.brick(1).faults().dial(wire::Op::kSetattr).cut_after = 1;
  ASSERT_EQ(set_mode(volume(), node_, 0600), 0);
  EXPECT_EQ(requests_of_stat(), 1);
  EXPECT_EQ(attr().mode, S_IFREG | 0600);
}

TEST_F(RepliedAttributes, BrickRestarts_AnotherMountsChangeIsSeen) {
  const dht::NodePtr their_node = theirs();
  ASSERT_EQ(set_mode(volume(), node_, 0600), 0);
  cluster.kill(1);
  cluster.restart(1);
  ASSERT_EQ(set_mode(*other_, their_node, 0640), 0);
  EXPECT_EQ(attr().mode, S_IFREG | 0640);
}

TEST_F(RepliedAttributes, HardLinkOnAnotherBrick_IsCountedAtOnce) {
  const std::string link = cluster.name_at(2, mount->root, "link");
  for (dht::Volume* by : {&volume(), other_.get()}) {
    const dht::NodePtr node = by == other_.get() ? theirs() : node_;
    ASSERT_EQ(set_mode(volume(), node_, 0600), 0);
    ASSERT_EQ(code(by->link(node, by->root(), link, kRoot)), 0);
    EXPECT_EQ(attr().nlink, 2U);
    ASSERT_EQ(set_mode(volume(), node_, 0640), 0);
    ASSERT_EQ(code(by->unlink(by->root(), link, kRoot)), 0);
    EXPECT_EQ(attr().nlink, 1U);
  }
}

TEST_F(RepliedAttributes, FileMoves_AChangeAtItsNewBrickIsSeen) {
  ASSERT_EQ(set_mode(volume(), node_, 0600), 0);
  start_reshuffle(cluster, {0, 1});
  ASSERT_EQ(SteppedMovers(cluster).finish(), "");
  ASSERT_EQ(bricks_with(name_), std::vector<uint16_t>{2});
  ASSERT_EQ(set_mode(*other_, theirs(), 0640), 0);
  EXPECT_EQ(attr().mode, S_IFREG | 0640);
}

TEST_F(RepliedAttributes, BlocksBeyondTheEnd_AreNotKeptBeyondTheClose) {
  auto file = volume().open(node_, O_WRONLY, kRoot).value();
  write(file, 0, std::string(64U << 10, 'x'));
  ASSERT_EQ(code(volume().fallocate(file, FALLOC_FL_KEEP_SIZE, 0, 1U << 20, kRoot)), 0);
  ASSERT_EQ(set_mode(volume(), node_, 0600), 0);
  EXPECT_EQ(requests_of_stat(), 1);
  volume().release(std::exchange(file, nullptr), kRoot);
  EXPECT_EQ(requests_of_stat(), 1);
}

TEST_F(RepliedAttributes, OpenForWriting_ServesStatAndRead_UntilEitherMountWrites) {
  for (dht::Volume* by : {&volume(), other_.get()}) {
    const auto writer = by->open(by == other_.get() ? theirs() : node_, O_WRONLY, kRoot).value();
    const auto file = volume().open(node_, O_RDWR | wire::kOpenWithContent, kRoot).value();
    std::string expected;
    {
      const RequestCount requests(volume());
      const uint64_t size = attr().size;
      expected = read(file);
      EXPECT_EQ(expected.size(), size);
      EXPECT_EQ(requests.count(), 0);
    }
    ASSERT_EQ(code(by->write(writer, expected.size(), std::as_bytes(std::span("+", 1)), 0, kRoot)), 0);
    EXPECT_EQ(attr().size, expected.size() + 1);
    EXPECT_EQ(read(file), expected + "+");
    volume().release(file, kRoot);
    by->release(writer, kRoot);
  }
}

TEST_F(RepliedAttributes, WriteAfterAReadOfTheOpensContent_SetsTheTimeOfAccess) {
  for (const bool reads : {false, true}) {
    ASSERT_EQ(code(volume().setattr(node_, nullptr, {}, wire::kSetAtime, kRoot)), 0);
    const auto file = volume().open(node_, O_RDWR | wire::kOpenWithContent, kRoot).value();
    if (reads) read(file);
    write(file, 0, "new");
    EXPECT_FALSE(volume().components().contents.has_unreported_read(*node_));
    EXPECT_EQ(on_disk().st_atime != 0, reads);
    EXPECT_EQ(attr().atime, on_disk().st_atime);
    volume().release(file, kRoot);
  }
}

}  // namespace
}  // namespace voldfs::test
