#include "dht/names/brick_sync.h"
#include <thread>

#include "dht/names/settle.h"
#include "dht/names/volume_lookup.h"
#include "tests/cluster/power_loss.h"
#include "tests/lib/steps.h"

namespace voldfs::test {
namespace {

class NameBarriersFault : public PowerLossOfThreeFault {
 protected:
  uint64_t syncs() {
    return cluster_.brick(1).name_syncs() + cluster_.brick(2).name_syncs() + cluster_.brick(3).name_syncs();
  }
  void free_replaced(uint16_t brick) {
    dht::Caller quick;
    quick.only_if_up = true;
    EXPECT_EQ(code(dht::free_replaced_files(volume_->components().names, brick, quick)), 0);
  }
  // The mount frees no replaced file by itself.
  void keep_replaced() {
    volume_->components().rpc.before_request = [](uint16_t, const wire::Request& request) {
      return request.header().op == static_cast<uint16_t>(wire::Op::kReplacedFree) ? fail(EIO) : Result<void>();
    };
  }
};

TEST_F(NameBarriersFault, RsyncGitAndMaildir_WaitForNoSync) {
  keep_replaced();
  const dht::NodePtr root = volume_->root();
  const auto replace = [&](const std::string& temporary, const std::string& name) {
    make_file(root, temporary);
    ASSERT_EQ(rename(temporary, name), 0);
  };
  make_file(root, "index");
  const int64_t begin_ms = boottime_ms();
  const uint64_t before = syncs();
  for (int i = 0; i < 40; ++i) {
    const std::string name = std::to_string(i);
    for (const char* suffix : {".aB3dE9", ".x7YzQ1"}) replace("." + name + suffix, name);
    ASSERT_EQ(code(volume_->unlink(root, name, kRoot)), 0);
    make_file(root, name);
    replace("index.lock", "index");
    replace("tmp" + name, "new" + name);
    ASSERT_EQ(rename("new" + name, "cur" + name), 0);
    make_file(root, "tmp_obj" + name);
    ASSERT_EQ(code(volume_->link(volume_->lookup(root, "tmp_obj" + name, kRoot)->node, root, "object" + name, kRoot)),
              0);
    ASSERT_EQ(code(volume_->unlink(root, "tmp_obj" + name, kRoot)), 0);
  }
  const auto periodic = static_cast<uint64_t>(cluster_.count() * (1 + (boottime_ms() - begin_ms) / 5'000));
  EXPECT_LE(syncs() - before, periodic);
}

TEST_F(NameBarriersFault, LastOwnersBrickIsDown_NameIsReusedAllTheSame) {
  make_file(volume_->root(), at(3));
  ASSERT_EQ(rename(at(3), at(2)), 0);
  ASSERT_EQ(rename(at(2), at(1)), 0);
  cluster_.kill(3);
  make_file(volume_->root(), at(2));
  EXPECT_EQ(content(at(2)), at(2));
}

TEST_F(NameBarriersFault, ReplacedSymlink_StaysUntilTheOtherBrickIsBackAndScrubbed) {
  keep_replaced();
  ASSERT_EQ(code(volume_->symlink(volume_->root(), at(1), "old", kRoot)), 0);
  ASSERT_EQ(code(volume_->symlink(volume_->root(), at(2), "new", kRoot)), 0);
  ASSERT_EQ(rename(at(2), at(1)), 0);
  volume_ = cluster_.mount();
  cluster_.restart(1);
  cluster_.kill(2);
  ASSERT_TRUE(
      wait_until(kDeadlineMs, [&] { return code(volume_->lookup(volume_->root(), at(1, "x"), kRoot)) == ENOENT; }));
  free_replaced(1);
  cluster_.restart(2);
  fs::remove(path(2, at(1)));
  power_returns(2);
  free_replaced(1);
  scrub(2);
  EXPECT_EQ(fs::read_symlink(path(1, at(1))), "old");
  free_replaced(1);
  EXPECT_TRUE(fs::is_empty(path(1, ".voldfs/open")));
  EXPECT_EQ(check(), "");
}

TEST_F(NameBarriersFault, NameReplacedTwice_FirstFileStaysUntilTheLastScrub) {
  keep_replaced();
  ASSERT_EQ(code(volume_->symlink(volume_->root(), at(1), "old", kRoot)), 0);
  for (const std::string& name : {at(2), at(3)}) {
    ASSERT_EQ(code(volume_->symlink(volume_->root(), name, "new", kRoot)), 0);
    ASSERT_EQ(rename(name, at(1)), 0);
  }
  for (const auto& entry : fs::directory_iterator(path(2, ".voldfs/open"))) fs::remove(entry);
  fs::remove(path(3, at(1)));
  power_returns(2);
  power_returns(3);
  scrub(2);
  free_replaced(1);
  scrub(3);
  EXPECT_EQ(fs::read_symlink(path(1, at(1))), "old");
  free_replaced(1);
  EXPECT_TRUE(fs::is_empty(path(1, ".voldfs/open")));
}

TEST_F(NameBarriersFault, FileReplacedAfterThePowerCut_IsFreedBeforeTheScrub) {
  power_returns(2);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {  // the first renames may be too close to the brick's start to tell
    const auto kept = [&] { return std::distance(fs::directory_iterator(path(1, ".voldfs/open")), {}); };
    const auto before = kept();
    for (const std::string& name : {at(1), at(2)})
      EXPECT_EQ(code(volume_->symlink(volume_->root(), name, name, kRoot)), 0);
    EXPECT_EQ(rename(at(2), at(1)), 0);
    volume_->components().replaced_files.tell_all();
    EXPECT_EQ(code(volume_->unlink(volume_->root(), at(1), kRoot)), 0);
    return kept() == before;
  }));
}

TEST_F(NameBarriersFault, RenameThatEndsAfterThePowerCut_KeepsTheOldFileForTheScrub) {
  for (const bool driver_survives : {false, true}) {
    SCOPED_TRACE(driver_survives);
    const std::string name = at(1, driver_survives ? "a" : "b");
    const std::string temporary = at(2);
    ASSERT_EQ(code(volume_->symlink(volume_->root(), at(3), "old", kRoot)), 0);
    ASSERT_EQ(rename(at(3), name), 0);
    ASSERT_EQ(code(volume_->symlink(volume_->root(), temporary, "new", kRoot)), 0);
    volume_ = cluster_.mount();
    volume_->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
      if (request.header().op != static_cast<uint16_t>(wire::Op::kSettle)) return {};
      if (fs::remove(path(2, temporary))) cluster_.reboot_host(2);
      return driver_survives ? Result<void>() : fail(EIO);
    };
    ASSERT_EQ(rename(temporary, name), 0);
    volume_->components().replaced_files.tell_all();

    volume_ = cluster_.mount();
    volume_->components().settle_after_ms = 0;
    ASSERT_EQ(code(dht::settle_at(volume_->components().names, 1, kRoot)), 0);
    ASSERT_FALSE(fs::is_symlink(path(3, name)));
    volume_->components().replaced_files.tell_all();
    free_replaced(3);
    scrub(2);
    EXPECT_EQ(fs::read_symlink(path(3, name)), "old");
    free_replaced(3);
    EXPECT_TRUE(fs::is_empty(path(3, ".voldfs/open")));
  }
}

TEST_F(NameBarriersFault, ReplacementsBesideLookupsAtAnUncleanBrick_NameIsAlwaysThere) {
  const std::string name = at(1);
  make_file(volume_->root(), name);
  power_returns(1);
  const auto other = cluster_.mount();
  const std::jthread looker([&](const std::stop_token& stop) {
    while (!stop.stop_requested())
      ASSERT_EQ(code(dht::resolve(other->components().names, other->root(), name, kRoot)), 0);
  });
  for (int i = 0; i < 300; ++i) {
    const std::string temporary = at(static_cast<uint16_t>(1 + i % 3), std::to_string(i) + "-");
    make_file(volume_->root(), temporary);
    ASSERT_EQ(rename(temporary, name), 0);
    ASSERT_EQ(content(name), temporary);
  }
  EXPECT_EQ(list(volume_->root()), Names{name});
}

TEST_F(NameBarriersFault, RmdirBetweenTheStepsOfAnUnlink_LeavesNothingParked) {
  TreeMount other(cluster_);
  const dht::NodePtr dir = other.directory(other.root, "dir");
  const std::string name = cluster_.name_at(2, dir);
  other.file(dir, cluster_.name_at(1, dir));
  ASSERT_EQ(code(other.volume->rename(dir, cluster_.name_at(1, dir), dir, name, 0, kRoot)), 0);
  other.volume->components().rpc.before_request = [&](uint16_t brick, const wire::Request& request) {
    const bool is_second_step = brick == 1 && request.header().op == static_cast<uint16_t>(wire::Op::kUnlink);
    return is_second_step ? volume_->rmdir(volume_->root(), "dir", kRoot) : Result<void>();
  };
  EXPECT_EQ(code(other.volume->unlink(dir, name, kRoot)), 0);
  EXPECT_EQ(list(volume_->root()), Names{});
  EXPECT_TRUE(fs::is_empty(path(1, ".voldfs/parked")));
}

}  // namespace

}  // namespace voldfs::test
