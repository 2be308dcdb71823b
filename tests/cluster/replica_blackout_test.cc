#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fs.h>
#include <unistd.h>

#include <map>
#include <nlohmann/json.hpp>
#include <random>

#include "tests/lib/cluster.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/eventually.h"
#include "tests/lib/seed.h"

// A set that serves after a blackout before its data is compared. The third replica stays off at first, which keeps the
// second one provisional.
namespace voldfs::test {
namespace {

class ReplicaBlackoutFault : public testing::Test {
 protected:
  static constexpr size_t kBlockBytes = 4096, kBlocks = 12'288;

  ReplicaBlackoutFault() {
    volume_ = cluster_.mount();
    file_ = volume_->create(volume_->root(), "image", 0644, O_RDWR, kRoot).value().file;
    write(kBlocks - 1);
    // Old inodes need dirty records. New ones are compared as a whole.
    for (size_t i = 0; i < set().size() && random_() % 2 == 0; ++i) set().stop(i), set().start(i);
    EXPECT_TRUE(set().await_settled());
    for (int i = 0; i < 60; ++i) write(random_() % kBlocks);
    EXPECT_EQ(code(volume_->fsync(file_, false, kRoot)), 0);
  }

  EmbeddedReplicas& set() { return cluster_.replicas(1); }
  std::string id(size_t replica) { return set().entries()[replica].id.uuid(); }
  std::string new_content() { return std::string(kBlockBytes, static_cast<char>(1 + random_() % 255)); }
  void write(size_t block) {
    const std::string& content = known_[block] = new_content();
    EXPECT_EQ(code(volume_->write(file_, block * kBlockBytes, std::as_bytes(std::span(content)), 0, kRoot)), 0);
  }
  // What was synced, or has been read once, stays.
  void read(size_t block) {
    std::string content(kBlockBytes, ' ');
    ASSERT_EQ(volume_->read(file_, block * kBlockBytes, std::as_writable_bytes(std::span(content)), kRoot),
              kBlockBytes);
    const std::string& known = known_.try_emplace(block, content).first->second;
    ASSERT_TRUE(content == known) << "block " << block << " has " << int{content[0]} << ", not " << int{known[0]};
  }
  void read_all_known() {
    for (const auto& [block, content] : std::map(known_)) ASSERT_NO_FATAL_FAILURE(read(block));
  }
  void open() {
    volume_ = cluster_.mount();
    file_ = volume_->open(volume_->lookup(volume_->root(), "image", kRoot).value().node, O_RDWR, kRoot).value();
  }
  void close() {
    volume_->release(std::exchange(file_, nullptr), kRoot);
    volume_.reset();
  }

  // Each disk keeps other unsynced writes. Afterwards two replicas serve.
  void black_out() {
    std::vector<size_t> unsynced;
    while (unsynced.size() < 60) {
      const size_t block = random_() % kBlocks;
      if (!known_.contains(block)) write(block), unsynced.push_back(block);
    }
    close();
    for (size_t i = set().size(); i-- > 0;)
      set().crash_host((set().last_primary() + set().size() - 1 - i) % set().size());
    for (const size_t block : unsynced) known_.erase(block);
    for (size_t i = 0; i < set().size(); ++i) {
      const unique_fd copy(::open((set().path(i) / "image").c_str(), O_WRONLY | O_CLOEXEC));
      for (const size_t block : unsynced) {
        const auto offset = static_cast<off_t>(block * kBlockBytes);
        if (random_() % 2 == 0) ASSERT_EQ(::pwrite(copy.get(), new_content().data(), kBlockBytes, offset), kBlockBytes);
        else ASSERT_EQ(::fallocate(copy.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, kBlockBytes), 0);
      }
    }
    uncertain_ = unsynced;
    set().start(0), set().start(1);
    primary_ = set().primary();
    const nlohmann::json peer = set().peer_status(1 - primary_);
    ASSERT_EQ(peer["provisional"], true) << peer;
    ASSERT_LT(peer["heal"]["bytes_read"], 4 << 20) << peer;
    ASSERT_EQ(set().status(primary_)["settled"], false);
    open();
  }

  void work() {
    for (int i = 0; i < 40; ++i) {
      const size_t block = uncertain_[random_() % uncertain_.size()];
      if (i % 4 == 0) {
        write(block);
      } else if (i % 4 != 1) {
        ASSERT_NO_FATAL_FAILURE(read(block));
      } else if (const auto data = volume_->lseek(file_, block * kBlockBytes, SEEK_DATA, kRoot);
                 data != block * kBlockBytes) {
        known_.try_emplace(block, kBlockBytes, '\0');
      }
    }
  }

  void expect_settled_and_equal() {
    set().start_all();
    ASSERT_TRUE(set().await_settled());
    read_all_known();
    close();
    EXPECT_EQ(cluster_.check(), "");
  }

  std::mt19937_64 random_{begin_with_seed()};
  Cluster cluster_{{.bricks = 1, .down_timeout_ms = 60'000, .replicas = Replicas::kThree, .election_timeout_ms = 600}};
  std::unique_ptr<dht::Volume> volume_;
  dht::OpenFilePtr file_;
  std::map<size_t, std::string> known_;
  std::vector<size_t> uncertain_;
  size_t primary_ = 0;
};

TEST_F(ReplicaBlackoutFault, ThirdReplicaReturns_TheRestIsComparedInTheBackground) {
  ASSERT_NO_FATAL_FAILURE(black_out());
  work();
  expect_settled_and_equal();
}

TEST_F(ReplicaBlackoutFault, PrimaryIsLost_NothingThatWasReadIsTakenBack) {
  ASSERT_NO_FATAL_FAILURE(black_out());
  work();
  set().kill(primary_);
  set().start(2);
  EXPECT_EQ(set().primary(), 1 - primary_);
  read_all_known();
  work();
  expect_settled_and_equal();
}

TEST_F(ReplicaBlackoutFault, ProvisionalReplicaRestarts_ItIsHealedBeforeItCounts) {
  ASSERT_NO_FATAL_FAILURE(black_out());
  work();
  random_() % 2 == 0 ? set().stop(1 - primary_) : set().kill(1 - primary_);
  set().start(1 - primary_);
  ASSERT_TRUE(eventually([&] {
    const nlohmann::json peer = set().peer_status(1 - primary_);
    return peer["state"] == "in-sync" && peer["provisional"] == false;
  }));
  work();
  ASSERT_EQ(cluster_.command(1, primary_, {{"command", "hand-over"}}).value("error", ""), "");
  ASSERT_TRUE(eventually([&] { return set().find_primary() == 1 - primary_; }));
  read_all_known();
  expect_settled_and_equal();
}

TEST_F(ReplicaBlackoutFault, FileBecomesImmutable_ItsReadsStillWork) {
  ASSERT_NO_FATAL_FAILURE(black_out());
  ASSERT_EQ(code(volume_->set_flags(file_->node(), FS_IMMUTABLE_FL, kRoot)), 0);
  for (const size_t block : uncertain_) ASSERT_NO_FATAL_FAILURE(read(block));
  EXPECT_EQ(set().peer_status(1 - primary_)["provisional"], true);
  ASSERT_EQ(code(volume_->set_flags(file_->node(), 0, kRoot)), 0);
  expect_settled_and_equal();
}

}  // namespace
}  // namespace voldfs::test
