#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <random>
#include <thread>

#include "brick/replica/log/change_log.h"
#include "brick/replica/log/dirty_log.h"
#include "brick/replica/log/limits.h"
#include "tests/lib/failing_call.h"
#include "tests/lib/private_directory.h"
#include "tests/lib/seed.h"

namespace voldfs::replica {
namespace {

TEST(Varint, Region_HasFixedBytes) {
  const Region region{Region::Kind::kData, {2, 300}, {}, {}, 128, 133};
  const std::array<uint8_t, 7> bytes{3, 2, 0xac, 2, 0x80, 1, 5};
  EXPECT_TRUE(std::ranges::equal(VarintWriter().region(region).bytes(), std::as_bytes(std::span(bytes))));
  for (size_t size = 0; size <= bytes.size(); ++size) {
    VarintReader reader(std::as_bytes(std::span(bytes)).first(size));
    EXPECT_EQ(reader.region() == region, size == bytes.size());
    EXPECT_EQ(reader.is_complete(), size == bytes.size());
  }
}

TEST(ReplicaHistory, PositionsThatAHealHasSkipped_AreNotInCommon) {
  const History healed{{{1, 1, 10}, {1, 50, 60}, {3, 1, 5}}};
  EXPECT_EQ(healed.newest_in_common({{{1, 1, 30}}}), (Position{1, 10}));
  EXPECT_EQ(healed.newest_in_common({{{1, 1, 55}, {2, 1, 9}}}), (Position{1, 55}));
  EXPECT_EQ(healed.newest_in_common({{{1, 11, 49}}}), std::nullopt);
  EXPECT_FALSE(healed.spans({1, 5}, {1, 55}));
}

class ChangeLogTest : public testing::Test {
 protected:
  // Update N changes the inode N. A block holds 15 of them, and the log at most 160 blocks.
  void append_until(uint64_t last) {
    for (; next <= last; ++next) {
      log->append({Region::Kind::kEntry, {1, next}, {}, std::string(255, 'n')});
      log->advance({1, next});
    }
  }
  // False: the log says that it cannot tell.
  bool has_all_since(uint64_t index) {
    const uint64_t end = log->seal();
    auto cursor = log->find({1, index});
    if (!cursor) return false;
    while (cursor->block < end) {
      const auto regions = log->read(*cursor);
      if (!regions) return false;
      for (const Region& region : *regions) EXPECT_EQ(region.inode.serial, ++index);
    }
    EXPECT_EQ(index, next - 1);
    return true;
  }
  uint64_t file_blocks() const { return std::filesystem::file_size(folder / "changes") / kLogBlockBytes; }

  test::PrivateDirectory folder;
  std::unique_ptr<ChangeLog> log =
      ChangeLog::open(folder.fd(), ChangeLog::create(folder.fd(), 64 << 20).value()).value();
  uint64_t next = 1;
};

TEST_F(ChangeLogTest, AnyPosition_GivesExactlyTheLaterChanges) {
  append_until(100);
  for (uint64_t index = 1; index <= 100; ++index) EXPECT_EQ(log->count_since({1, index}), 100 - index);
  log = ChangeLog::open(folder.fd(), log->sync().value()).value();
  for (uint64_t index = 1; index <= 100; ++index) EXPECT_TRUE(has_all_since(index));
}

TEST_F(ChangeLogTest, Overflow_LosesTheOldestAndSaysSo) {
  append_until(100);
  const ChangeLog::Layout early = log->sync().value();
  append_until(5000);
  EXPECT_EQ(file_blocks(), 160U);
  EXPECT_TRUE(has_all_since(3000));
  EXPECT_FALSE(has_all_since(2000));
  log = ChangeLog::open(folder.fd(), early).value();
  EXPECT_FALSE(has_all_since(50));
}

TEST_F(ChangeLogTest, Release_KeepsWhatIsNeededAndShrinksTheFile) {
  append_until(2000);
  log->release_before({1, 500});
  EXPECT_TRUE(has_all_since(500));
  while (next < 5000) {
    append_until(next + 100);
    log->release_before({1, next - 1});
  }
  EXPECT_EQ(file_blocks(), kSegmentsMin * kSegmentBlocksMin);
  EXPECT_TRUE(has_all_since(4900));
}

TEST_F(ChangeLogTest, FullDisk_ReusesThePreallocatedSegments) {
  test::with_failing_call({SYS_fallocate, ENOSPC}, [&] { append_until(2000); });
  EXPECT_EQ(file_blocks(), kSegmentsMin * kSegmentBlocksMin);
  EXPECT_TRUE(has_all_since(1500));
}

TEST_F(ChangeLogTest, FailedWrite_IsNotHidden) {
  append_until(100);
  test::with_failing_call({SYS_pwrite64, EIO}, [&] { append_until(130); });
  append_until(200);
  EXPECT_FALSE(has_all_since(90));
  EXPECT_TRUE(has_all_since(150));
}

class DirtyLogTest : public testing::Test {
 protected:
  static Item data(uint64_t serial, uint64_t begin, uint64_t size) {
    return {Item::Kind::kData, {1, serial}, {}, begin, begin + size};
  }
  std::unique_ptr<DirtyLog> open() const { return DirtyLog::open(folder.fd(), slots, {2, 1}).value(); }
  // As a primary does it. Returns the number of syncs.
  int change(const Item& item) {
    if (log->is_covered({&item, 1})) return 0;
    EXPECT_TRUE(log->cover(log->widen({&item, 1})));
    EXPECT_TRUE(log->is_covered({&item, 1}));
    return 1;
  }
  void checkpoint() { EXPECT_TRUE(log->retire_before(log->begin_epoch({}) - 1)); }
  // For an item of one byte at most.
  static bool holds(const std::vector<Region>& regions, const Item& item) {
    return std::ranges::any_of(regions, [&](const Region& region) {
      if (!region.is_key_range())
        return region.inode == item.inode && region.begin <= item.begin && item.end <= region.end;
      const uint64_t depth = region.kind == Region::Kind::kHeads ? kHeadBytes : 0;
      return region.inode <= item.inode && item.inode < region.limit &&
             (region.kind == Region::Kind::kWhole || item.end <= depth);
    });
  }

  test::PrivateDirectory folder{"/dev/shm"};
  const uint64_t slots = DirtyLog::create(folder.fd(), 0).value();
  std::unique_ptr<DirtyLog> log = open();
};

TEST_F(DirtyLogTest, CommonWorkloads_NeedFewSyncs) {
  int creating = 0, walking = 0, rewriting = 0, streaming = 0;
  for (uint64_t i = 1; i <= 1000; ++i) creating += change({Item::Kind::kEntry, {2, i}, "name"});
  for (uint64_t i = 1; i <= 1'000'000; ++i) walking += change({Item::Kind::kAttributes, {1, i}});
  for (uint64_t i = 1; i <= 10'000; ++i) rewriting += change(data(i, 0, 4096));
  for (uint64_t i = 0; i < 4096; ++i) streaming += change(data(7, i << 20, 1 << 20));
  EXPECT_EQ(creating, 0);
  EXPECT_EQ(walking, 99);
  EXPECT_EQ(rewriting, 157);
  EXPECT_EQ(streaming, 21);
}

TEST_F(DirtyLogTest, RandomWritesToAnImage_NeedFewSyncs_WhateverItsSize) {
  std::mt19937_64 random(test::begin_with_seed());
  for (const uint64_t gib : {5U, 50U, 500U, 5'000U}) {
    const auto syncs_of = [&](int writes) {
      int syncs = 0;
      while (writes-- > 0) syncs += change(data(gib, (random() % (gib << 18)) << 12, 4096));
      return syncs;
    };
    EXPECT_LE(syncs_of(2'000), 150) << gib;
    int later = 0;
    for (int epoch = 0; epoch < 10; ++epoch) checkpoint(), later += syncs_of(1'000);
    EXPECT_LE(later, 1'000) << gib;
    checkpoint(), checkpoint();
  }
}

// A set that cannot defer the comparison reads these ranges before it serves clients.
TEST_F(DirtyLogTest, ThreeDozenScatteredWrites_DirtyAtMost21GiB_WhateverTheSizeOfTheImage) {
  std::mt19937_64 random(test::begin_with_seed());
  for (const uint64_t gib : {100U, 1'024U}) {
    for (int i = 0; i < 36; ++i) change(data(gib, (random() % (gib << 18)) << 12, 4096));
    uint64_t dirty_bytes = 0;
    for (const Region& region : log->regions()) dirty_bytes += region.end - region.begin;
    EXPECT_LE(dirty_bytes, uint64_t{21} << 30) << gib;
    checkpoint(), checkpoint();
  }
}

TEST_F(DirtyLogTest, ScatteredAndBusyDirectories_StandForFewInodes_WhateverTheSizeOfTheTree) {
  std::mt19937_64 random(test::begin_with_seed());
  for (const uint64_t keys : {10'000U, 100'000U, 1'000'000U}) {
    for (int i = 0; i < 200; ++i) {
      const InodeKey dir{1, 1 + random() % keys};
      for (int step = 0; step < 2; ++step)
        change({Item::Kind::kAttributes, dir}), change({Item::Kind::kEntry, dir, "a"});
      for (int again = 0; again < 500; ++again) change({Item::Kind::kEntry, {1, 5}, std::to_string(again)});
    }
    uint64_t dirty = 0;
    for (const Region& region : log->regions()) dirty += region.limit.serial - region.inode.serial;
    EXPECT_LT(dirty, 800U) << keys;
    checkpoint(), checkpoint();
  }
}

TEST_F(DirtyLogTest, OneBusyInode_KeepsOnlyItsOwnRecord) {
  for (uint64_t i = 1; i <= 100'000; ++i) change({Item::Kind::kAttributes, {1, i}});
  int syncs = 0;
  for (int i = 0; i < 10; ++i) {
    checkpoint();
    syncs += change({Item::Kind::kAttributes, {1, 51'200}});
  }
  EXPECT_LE(syncs, 2);
  EXPECT_EQ(open()->regions(), (std::vector<Region>{{Region::Kind::kMetadata, {1, 51'200}, {1, 51'201}}}));
}

TEST_F(DirtyLogTest, ConcurrentChangesUntilItOverflows_AreAllOnTheDisk) {
  std::mt19937_64 random(test::begin_with_seed());
  for (const size_t count : {100U, 700U, 3000U}) {
    std::vector<Item> items(count);
    for (Item& item : items) {
      item = data(1 + random() % 1'000'000, random() >> (1 + random() % 63), 1);
      if (random() % 4 == 0) item = {Item::Kind::kAttributes, item.inode};
    }
    const auto change_half = [&](size_t first) {
      for (size_t i = first; i < count; i += 2) change(items[i]);
    };
    { const std::jthread one(change_half, 0), other(change_half, 1); }
    checkpoint();
    const std::vector<Region> stored = open()->regions();
    EXPECT_EQ(std::ranges::count(stored, Region::Kind::kWhole, &Region::kind) != 0, count > slots);
    for (size_t i = 0; i < count; i += count / 100) ASSERT_TRUE(holds(stored, items[i])) << i;
    checkpoint();
    EXPECT_TRUE(open()->regions().empty());
  }
}

TEST_F(DirtyLogTest, FailedSync_CoversNothing) {
  const std::array items{data(1, 0, 1)};
  test::with_failing_call({SYS_fdatasync, EIO}, [&] { EXPECT_FALSE(log->cover(items)); });
  checkpoint();
  EXPECT_EQ(change(items[0]), 1);
}

}  // namespace
}  // namespace voldfs::replica
