#include <gtest/gtest.h>
#include <sys/stat.h>

#include <memory>
#include <set>
#include <string>
#include <utility>

#include "brick/replica/replica.h"
#include "brick/replica/role/setup.h"
#include "tests/lib/cluster.h"
#include "tests/lib/eventually.h"

// A brick becomes a replica set, or plain again, under a mount.
namespace voldfs::test {
namespace {

class ConvertedBrickFault : public testing::Test {
 protected:
  static constexpr size_t kFiles = 30;

  struct Listing {
    std::shared_ptr<dht::DirStream> stream;
    uint64_t cookie = 0;
    std::multiset<std::string> names{};
  };

  void SetUp() override {
    for (size_t i = 0; i < kFiles; ++i)
      ASSERT_TRUE(volume_->mknod(volume_->root(), *all_.insert(std::to_string(i)), S_IFREG, 0, kRoot));
    options_.is_first = options_.server.store.init = true;
    options_.election_timeout_ms = 500;
    options_.server.port = cluster_.map().brick(1)->port;
    options_.server.store.path = cluster_.brick_path(1);
    options_.server.store.map_file = cluster_.brick_path(1).parent_path() / "map.json";
    options_.server.store.min_free_percent = 0;
  }

  void make_replicated() {
    cluster_.stop(1);
    cluster_.change_map([](dht::VolumeMap& map) { map.bricks[0].set_replicas(map.bricks[0].members()); });
    auto started = replica::Replica::start(options_);
    ASSERT_TRUE(started) << started.error();
    replica_ = std::move(*started);
  }
  void make_plain() {
    replica_.reset();
    cluster_.change_map([](dht::VolumeMap& map) { map.bricks[0].set_replicas({}); });
    const auto prepared = replica::prepare_directory(options_.server.store);
    ASSERT_TRUE(prepared) << prepared.error();
    cluster_.restart(1);
  }

  Listing open() { return {volume_->open_directory(volume_->root(), kRoot).value()}; }
  int read_page(Listing& listing) {
    return code(volume_->read_directory(*listing.stream, listing.cookie, 1024, kRoot, [&](const auto& entry) {
      listing.cookie = entry.cookie;
      listing.names.insert(entry.name);
      return true;
    }));
  }
  void expect_complete(Listing listing) {
    for (size_t page = 0; page < kFiles; ++page) ASSERT_EQ(read_page(listing), 0);
    EXPECT_EQ(listing.names, all_);
  }

  Cluster cluster_{{.bricks = 1, .down_timeout_ms = 60'000}};
  replica::ReplicaOptions options_;
  std::unique_ptr<replica::Replica> replica_;
  const std::unique_ptr<dht::Volume> volume_ = cluster_.mount();
  std::multiset<std::string> all_{".", ".."};
};

TEST_F(ConvertedBrickFault, UnfinishedListing_IsStale_UntilItIsRewound) {
  for (const bool is_plain : {true, false}) {
    ASSERT_TRUE(eventually([&] { return volume_->map()->version == cluster_.map().version; }));
    Listing begun = open(), from_cache = open();
    const Listing unread = open();
    ASSERT_EQ(read_page(begun), 0);
    from_cache.cookie = begun.cookie;  // as if the kernel had served its first page
    ASSERT_NO_FATAL_FAILURE(is_plain ? make_replicated() : make_plain());
    EXPECT_EQ(read_page(begun), ESTALE);
    EXPECT_EQ(read_page(from_cache), ESTALE);
    expect_complete({begun.stream});
    expect_complete(unread);
  }
}

TEST_F(ConvertedBrickFault, UnfinishedListing_OutlivesAMereRestart) {
  Listing begun = open();
  ASSERT_EQ(read_page(begun), 0);
  cluster_.restart(1);
  expect_complete(begun);
}

}  // namespace
}  // namespace voldfs::test
