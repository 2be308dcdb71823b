#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>

#include "brick/store/disk/attributes/record.h"
#include "dht/repair/maintenance.h"
#include "tests/lib/check.h"
#include "tests/lib/cluster.h"
#include "tests/lib/mount.h"
#include "tests/lib/scrubs.h"

namespace voldfs::test {

namespace fs = std::filesystem;

class MaintenanceFault : public testing::Test {
 protected:
  static constexpr int kDeadlineMs = 10'000;

  explicit MaintenanceFault(const Cluster::Options& options = {.bricks = 2}) : cluster_(options) {}

  dht::Housework housework(dht::Volume& volume, uint16_t own) { return {volume.components().names, own, stop_}; }

  void make_file(dht::Volume& volume, const dht::NodePtr& dir, const std::string& name) {
    auto made = volume.create(dir, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
    ASSERT_EQ(code(made), 0) << name;
    volume.release(made->file, kRoot);
  }

  // A file on brick 1 that a stub on brick 2 leads to. Its name.
  std::string make_stubbed(dht::Volume& volume, const std::string& prefix = "n") {
    const auto root = volume.root();
    const std::string at1 = cluster_.name_at(1, root, prefix + "a"), at2 = cluster_.name_at(2, root, prefix + "b");
    make_file(volume, root, at1);
    EXPECT_EQ(code(volume.rename(root, at1, root, at2, 0, kRoot)), 0);
    volume.components()
        .finished_txns.tell_all();  // the transaction is forgotten, or a brick that is killed now would keep it
    EXPECT_TRUE(is_stub(2, at2));
    EXPECT_TRUE(exists(1, at2));
    // The transaction is forgotten behind the rename's back.
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return fs::is_empty(cluster_.brick_path(2) / ".voldfs/txn"); }));
    return at2;
  }

  bool exists(uint16_t brick, const std::string& name) const { return fs::exists(cluster_.brick_path(brick) / name); }
  bool is_stub(uint16_t brick, const std::string& name) const {
    struct stat stat;
    return ::stat((cluster_.brick_path(brick) / name).c_str(), &stat) == 0 &&
           (stat.st_mode & 07777) == store::kStubMode;
  }
  size_t parked(uint16_t brick) const {
    return static_cast<size_t>(
        std::distance(fs::directory_iterator(cluster_.brick_path(brick) / ".voldfs/parked"), {}));
  }
  // A client that dies after so many requests of what it does.
  void dying(int requests, const std::function<void(dht::Volume&)>& act) {
    auto volume = cluster_.mount();
    die_after(*volume, requests);
    act(*volume);
    volume->components().rpc.before_request = nullptr;
  }
  // As a brick's maintenance does, without its waits.
  size_t clean_up(dht::Volume& volume, uint16_t own) {
    volume.components().settle_after_ms = 0;
    auto work = housework(volume, own);
    auto found = work.find_orphans();
    EXPECT_EQ(code(found), 0);
    auto done = work.park_orphans(found ? *found : std::vector<dht::Housework::Orphan>{});
    EXPECT_EQ(code(done), 0);
    return done ? *done : 0;
  }

  Cluster cluster_;
  std::atomic<bool> stop_ = false;
};

inline dht::Maintenance::Brick looked_after(Cluster& cluster, uint16_t ordinal) {
  dht::Maintenance::Brick brick = dht::maintained_brick(cluster.brick(ordinal), 0);
  brick.map = [&cluster] { return cluster.map().to_json(); };  // with the ports that the bricks have
  return brick;
}

inline dht::Maintenance::Options quick_options() {
  dht::Maintenance::Options options;
  options.look_ms = 20, options.settle_after_ms = 50, options.again_ms = 50, options.leave_ms = 100;
  options.cursor_ms = 0, options.gather_ms = 100;
  options.client.use_unix_sockets = false;
  return options;
}

}  // namespace voldfs::test
