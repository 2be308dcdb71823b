#include "brick/base/disk/shared_blocks.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "brick/base/config/volume_options.h"
#include "brick/base/unique_fd.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/programs.h"
#include "tests/lib/replica_processes.h"
#include "tests/mount/snapshot_servers.h"

// These tests check that blocks which a file shares with a clone never pass for space that it can write to.
namespace voldfs::test {
namespace {

class SharedBlocks : public testing::Test {
 protected:
  using Server = SnapshotServers::Server;
  static constexpr off_t kBlock = 4096;
  static constexpr off_t kMebibyte = off_t{1} << 20;
  static constexpr off_t kLong = kUnshareBytesMax + 2 * kMebibyte;

  void start(Replicas replicas, const char* file_system, off_t size) {
    servers_.emplace(SnapshotServers::Options{1, replicas, file_system, 320});
    mount_ = servers_->volume().mount("transport=tcp,write-behind=off");
    file_.reset(::open((mount_ / "file").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0644));
    ASSERT_EQ(fails(::ftruncate(file_.get(), size)), 0);  // XFS would preallocate blocks for a file that grows.
    ASSERT_EQ(write_at(0, size, 'o'), 0);
    ASSERT_EQ(fails(::fsync(file_.get())), 0);
  }
  void TearDown() override {
    file_.reset();
    if (servers_) run_everywhere("rm -f clone filler");
  }

  ReplicaProcesses& set() { return servers_->volume().replicas(0); }
  void set_option(const char* key, const char* value) {
    servers_->site().change_map([&](dht::VolumeMap& map) { map.options[key] = value; });
  }
  void run(Server server, const std::string& script) { servers_->run_at(server, "cd $d/.voldfs; " + script); }
  void run_everywhere(const std::string& script) {
    for (const Server server : servers_->all()) run(server, script);
  }

  // Returns 0 or the errno, and notes in `content_` what the file must contain.
  int write_at(off_t offset, size_t size, char letter) {
    const std::string data(size, letter);
    const ssize_t written = ::pwrite(file_.get(), data.data(), size, offset);
    if (written < 0) return errno;
    EXPECT_EQ(written, size);
    content_.replace(offset, size, data);
    return 0;
  }
  uint64_t first_shared_at(Server server) {
    const unique_fd copy(::open((servers_->disk(server) / "file").c_str(), O_RDONLY | O_CLOEXEC));
    return next_shared(copy.get(), 0, content_.size());
  }
  void expect_content_everywhere() {
    for (const Server server : servers_->all())
      EXPECT_TRUE(read_text(servers_->disk(server) / "file") == content_) << "replica " << server.replica;
  }
  void expect_unshared_until(uint64_t offset) {
    for (const Server server : servers_->all()) EXPECT_EQ(first_shared_at(server), offset) << server.replica;
    expect_content_everywhere();
  }

  static constexpr const char* kClone = "cp --reflink=always ../file clone";
  // It leaves between 1 and 2 MiB, which is less than brick.min-free.
  static constexpr const char* kFill = "sync -f .; fallocate -l $(($(stat -f -c %a .) / 256 - 1))M filler";

  std::optional<SnapshotServers> servers_;
  std::filesystem::path mount_;
  unique_fd file_;
  std::string content_;
};

class SharedBlocksOn : public SharedBlocks, public testing::WithParamInterface<const char*> {};

TEST_P(SharedBlocksOn, Overwrite_BelowMinFree_RequiresBlocksOfItsOwn) {
  ASSERT_NO_FATAL_FAILURE(start(Replicas::kThree, GetParam(), kMebibyte));
  run_everywhere(kClone);
  ASSERT_EQ(write_at(0, kBlock, 'a'), 0);
  ASSERT_EQ(fails(::fsync(file_.get())), 0);
  set_option("brick.min-free", "50");
  run_everywhere("fallocate -l 150M filler; sync -f .");
  EXPECT_EQ(write_at(0, kBlock, 'b'), 0);
  EXPECT_EQ(write_at(kBlock, kBlock, 'c'), ENOSPC);
  EXPECT_EQ(fails(::fallocate(file_.get(), 0, 0, kMebibyte)), ENOSPC);
  run_everywhere("rm clone; sync -f .");
  EXPECT_TRUE(eventually([&] { return write_at(kBlock, kBlock, 'd') == 0; }));  // The clone is freed in the background.
  expect_content_everywhere();
}

INSTANTIATE_TEST_SUITE_P(, SharedBlocksOn, testing::Values("xfs", "btrfs"),
                         [](const auto& each) { return std::string(each.param); });

class SharedBlocksWith : public SharedBlocks, public testing::WithParamInterface<Replicas> {};

TEST_P(SharedBlocksWith, Fallocate_OverAClone_ReservesSpaceForOverwrites) {
  ASSERT_NO_FATAL_FAILURE(start(GetParam(), "xfs", kLong + 2 * kMebibyte));
  run_everywhere(kClone);
  ASSERT_EQ(fails(::fallocate(file_.get(), 0, 0, kMebibyte)), 0);
  expect_unshared_until(kMebibyte);
  ASSERT_EQ(fails(::fallocate(file_.get(), FALLOC_FL_KEEP_SIZE, kMebibyte, kLong)), 0);
  expect_unshared_until(kMebibyte + kLong);
  run_everywhere(kFill);
  EXPECT_EQ(write_at(0, kMebibyte + kLong, 'n'), 0);
  EXPECT_EQ(fails(::fsync(file_.get())), 0);
  expect_content_everywhere();
}

INSTANTIATE_TEST_SUITE_P(, SharedBlocksWith, testing::Values(Replicas::kNone, Replicas::kThree),
                         [](const auto& each) { return each.param == Replicas::kNone ? "Plain" : "Replicas"; });

TEST_F(SharedBlocks, Fallocate_OnlyASecondaryShares_UnsharesThere) {
  ASSERT_NO_FATAL_FAILURE(start(Replicas::kThree, "xfs", kLong));
  set_option(kReflinkCopiesOption.key, "on");
  const Server secondary{0, set().secondary()};
  run(secondary, kClone);
  ASSERT_EQ(first_shared_at(secondary), 0);
  ASSERT_EQ(fails(::fallocate(file_.get(), 0, 0, kLong)), 0);
  expect_unshared_until(kLong);
}

TEST_F(SharedBlocks, Clone_UnderAQuota_CountsInFull) {
  constexpr off_t kSize = 4 * kMebibyte;
  ASSERT_NO_FATAL_FAILURE(start(Replicas::kNone, "xfs", kSize));
  servers_->site().change_map([](dht::VolumeMap& map) {
    map.options[kReflinkCopiesOption.key] = "on";
    map.quotas.enabled = map.quotas.nests = true;
    ++map.quotas.generation;
    map.quotas.limits.push_back({kWholeVolume, kRootId, {10 * kMebibyte}, {0}});
  });
  const auto has_left = [&](uintmax_t bytes) {
    return eventually([&] { return std::filesystem::space(mount_).available == bytes; });
  };
  const auto copy_to = [&](const char* name) {
    const unique_fd target(::open((mount_ / name).c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0644));
    off_t offset = 0;
    return ::copy_file_range(file_.get(), &offset, target.get(), nullptr, kSize, 0) < 0 ? errno : 0;
  };
  ASSERT_TRUE(has_left(6 * kMebibyte));
  ASSERT_EQ(copy_to("first"), 0);
  EXPECT_EQ(first_shared_at({}), 0);
  EXPECT_TRUE(has_left(2 * kMebibyte));
  EXPECT_EQ(copy_to("second"), EDQUOT);
}

// Before it refuses a copy that would leave a hole, the brick frees the blocks in that gap, which sets the mtime.
TEST_F(SharedBlocks, Copy_RefusedByAQuota_LeavesNoOldTimeInTheCache) {
  ASSERT_NO_FATAL_FAILURE(start(Replicas::kThree, "xfs", 4 * kMebibyte));
  const std::filesystem::path small = mount_ / "small";
  std::ofstream(small) << "data";
  servers_->site().change_map([](dht::VolumeMap& map) {
    map.quotas.enabled = map.quotas.nests = true;
    ++map.quotas.generation;
    map.quotas.limits.push_back({kWholeVolume, kRootId, {5 * kMebibyte}, {0}});
  });
  ASSERT_TRUE(eventually([&] { return std::filesystem::space(mount_).available < kMebibyte; }));
  const auto stored_time = [&] { return std::filesystem::last_write_time(servers_->disk({}) / "small"); };
  int changes = 0;
  ASSERT_TRUE(eventually([&] {
    const auto before = std::filesystem::last_write_time(small);
    unique_fd target(::open(small.c_str(), O_WRONLY | O_CLOEXEC));
    off_t from = 0, to = kMebibyte;
    const ssize_t copied = ::copy_file_range(file_.get(), &from, target.get(), &to, 4 * kMebibyte, 0);
    EXPECT_EQ(copied < 0 ? errno : 0, EDQUOT);
    target.reset();
    const auto shown = std::filesystem::last_write_time(small);
    EXPECT_TRUE(eventually([&] { return stored_time() == shown; }));
    changes += stored_time() != before ? 1 : 0;
    return changes == 3 || HasFailure();
  }));
}

using SharedBlocksFault = SharedBlocks;

TEST_F(SharedBlocksFault, Overwrite_FillsASecondaryThatShares_ItKeepsTheReserveForRemovalsAndIsHealed) {
  constexpr off_t kSize = 16 * kMebibyte;
  ASSERT_NO_FATAL_FAILURE(start(Replicas::kThree, "xfs", kSize));
  const Server full{0, set().secondary()};
  const auto reserve_bytes = [&] {
    return std::filesystem::file_size(servers_->disk(full) / ".voldfs/reserve/blocks") - kMebibyte;
  };
  const uintmax_t whole_reserve = reserve_bytes();
  ASSERT_GT(whole_reserve, 0);
  run(full, kClone);
  run(full, kFill);
  for (off_t offset = 0; offset < kSize; offset += kBlock) ASSERT_EQ(write_at(offset, kBlock, 'n'), 0) << offset;
  ASSERT_EQ(fails(::fsync(file_.get())), 0);
  EXPECT_EQ(set().status(set().primary())["view"]["in_sync"].size(), 2);
  EXPECT_GE(reserve_bytes(), whole_reserve / 16) << "Only the records of the brick may have used the last eighth.";
  run(full, "rm filler; sync -f .");
  ASSERT_TRUE(set().await_settled());
  expect_content_everywhere();
}

}  // namespace
}  // namespace voldfs::test
