#include "dht/listing/next_page.h"

#include <fcntl.h>
#include <gtest/gtest.h>

#include <future>
#include <map>
#include <thread>

#include "dht/prefetch/look_ahead.h"
#include "tests/lib/cluster.h"

// A listing with attributes has its next page fetched ahead, and shows nothing old for that.
namespace voldfs::test {
namespace {

class NextPageTest : public testing::Test {
 protected:
  static constexpr size_t kFiles = 200;
  static constexpr uint32_t kRoom = 4096;

  // Two pages are read, and the third is at hand.
  void SetUp() override {
    for (size_t i = 0; i < kFiles; ++i) {
      const auto made = other_->create(other_->root(), std::to_string(i), 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
      ASSERT_EQ(code(made), 0);
      other_->release(made->file, kRoot);
    }
    stream_ = *volume_->open_directory(volume_->root(), kRoot);
    ASSERT_TRUE(read_page() && read_page());
    const auto first = [this](const dht::ListedEntry& entry) { return next_ = entry.name, false; };
    ASSERT_EQ(code(other_->read_directory(**other_->open_directory(other_->root(), kRoot), cookie_, 0, kRoot, first)),
              0);
  }

  // Returns when the one behind it has been fetched. False: the end.
  bool read_page() {
    const uint64_t before = cookie_;
    const auto take = [this](const dht::ListedEntry& entry) {
      EXPECT_TRUE(sizes_.emplace(entry.name, entry.entry.attr.size).second) << entry.name;
      cookie_ = entry.cookie;
      return true;
    };
    EXPECT_EQ(code(volume_->read_directory(*stream_, cookie_, kRoom, kRoot, take)), 0);
    const auto done = std::make_shared<std::promise<void>>();
    const auto fetched = done->get_future();
    volume_->components().look_ahead.in_background([done] { done->set_value(); });
    fetched.wait();
    return cookie_ != before;
  }
  void read_rest() {
    while (read_page()) continue;
  }
  dht::NodePtr grow_next(dht::Volume& volume) {
    const dht::NodePtr file = volume.lookup(volume.root(), next_, kRoot).value().node;
    wire::Attr attr{};
    attr.size = 7;
    EXPECT_EQ(code(volume.setattr(file, nullptr, attr, wire::kSetSize, kRoot)), 0);
    return file;
  }

  Cluster cluster_{Cluster::Options{.bricks = 1}};
  const std::unique_ptr<dht::Volume> volume_ = cluster_.mount(), other_ = cluster_.mount();
  std::shared_ptr<dht::DirStream> stream_;
  uint64_t cookie_ = 0;
  std::map<std::string, uint64_t> sizes_;  // of what was listed, "." and ".." too
  std::string next_;                       // the first name of the third page
};

TEST_F(NextPageTest, NothingChanges_ReaderAsksForNoPageItself) {
  volume_->components().rpc.before_request = [reader = std::this_thread::get_id()](uint16_t, const wire::Request&) {
    return std::this_thread::get_id() == reader ? fail(EIO) : Result<void>();
  };
  read_rest();
  volume_->components().rpc.before_request = nullptr;
  EXPECT_EQ(sizes_.size(), kFiles + 2);
}

TEST_F(NextPageTest, FetchFails_ReaderAsksItself) {
  volume_->components().rpc.before_request = [reader = std::this_thread::get_id()](uint16_t, const wire::Request&) {
    return std::this_thread::get_id() != reader ? fail(EIO) : Result<void>();
  };
  read_rest();
  volume_->components().rpc.before_request = nullptr;
  EXPECT_EQ(sizes_.size(), kFiles + 2);
}

TEST_F(NextPageTest, FileChangedByOther_IsSeen) {
  grow_next(*other_);
  read_rest();
  EXPECT_EQ(sizes_.at(next_), 7u);
}

TEST_F(NextPageTest, FileChangedByThisMount_IsSeen) {
  const dht::NodePtr known = grow_next(*volume_);
  read_rest();
  EXPECT_EQ(sizes_.at(next_), 7u);
}

TEST_F(NextPageTest, FileChangedByThisMountAndForgotten_IsSeen) {
  volume_->nodes().forget(grow_next(*volume_).get(), 1);
  read_rest();
  EXPECT_EQ(sizes_.at(next_), 7u);
}

TEST_F(NextPageTest, NameRemovedByOther_IsNotListed) {
  ASSERT_EQ(code(other_->unlink(other_->root(), next_, kRoot)), 0);
  read_rest();
  EXPECT_FALSE(sizes_.contains(next_));
}

TEST_F(NextPageTest, NameRemovedByThisMount_IsNotListed) {
  ASSERT_EQ(code(volume_->unlink(volume_->root(), next_, kRoot)), 0);
  read_rest();
  EXPECT_FALSE(sizes_.contains(next_));
}

TEST_F(NextPageTest, ReaderGoesBack_GetsEachNameOnce) {
  sizes_.clear();
  cookie_ = 2;  // behind ".."
  read_rest();
  EXPECT_EQ(sizes_.size(), kFiles);
}

}  // namespace
}  // namespace voldfs::test
