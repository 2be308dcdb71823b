#include "brick/store/tables/name_snapshots.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "tests/lib/eventually.h"
#include "tests/lib/private_directory.h"

namespace voldfs::store {
namespace {

class NameSnapshotsTest : public testing::Test {
 protected:
  NameSnapshotsTest() {
    while (count_ < 100) add_name();
  }
  void add_name() { EXPECT_EQ(0, ::mknodat(dir_.fd(), std::to_string(count_++).c_str(), S_IFREG, 0)); }
  NameSnapshots::Found find(NameSnapshots& cache, bool begins_listing) const {
    return cache.find(id_, dir_.fd(), begins_listing).value();
  }

  const Id id_ = Id::random();
  test::PrivateDirectory dir_;
  size_t count_ = 0;
};

TEST_F(NameSnapshotsTest, Position_IsTheTopOfTheHash) { EXPECT_EQ(0xe6c632b61e964e1fU >> 11U, position_of_name("a")); }

TEST_F(NameSnapshotsTest, NewListing_HasEveryName_HoweverSoonAfterAChange) {
  NameSnapshots cache({.renewed_names_max = 0});
  while (count_ < 300) {
    add_name();
    const auto further = find(cache, false);
    ASSERT_TRUE(further.is_outdated || further.snapshot->count() == count_);
    ASSERT_EQ(count_, find(cache, true).snapshot->count());
  }
}

TEST_F(NameSnapshotsTest, Snapshot_IsShared_UntilAListingBeginsAfterAChange) {
  NameSnapshots cache({.renewed_names_max = 0});
  ASSERT_TRUE(test::eventually([&] { return !find(cache, true).snapshot->is_racy(); }));
  const auto first = find(cache, true).snapshot;
  EXPECT_EQ(first, find(cache, true).snapshot);
  add_name();
  EXPECT_EQ(first, find(cache, false).snapshot);
  EXPECT_TRUE(find(cache, false).is_outdated);
  EXPECT_NE(first, find(cache, true).snapshot);
  EXPECT_FALSE(find(cache, false).is_outdated);
}

TEST_F(NameSnapshotsTest, CollidingNames_AreAllKept_InTheOrderOfTheirBytes) {
  const auto names =
      NameSnapshot::take(dir_.fd(), [](std::string_view name) { return 10 * uint64_t{name.size()}; }).value();
  EXPECT_EQ(100U, names->behind(9).size());
  int expected = 10;
  for (const auto& entry : names->behind(10)) EXPECT_EQ(std::to_string(expected++), names->name(entry));
  EXPECT_EQ(100, expected);
}

TEST_F(NameSnapshotsTest, Cache_KeepsToItsBounds) {
  NameSnapshots cache({.bytes_max = 1, .kept_min = 2, .idle_ms = 0});
  const size_t each = find(cache, true).snapshot->bytes();
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(cache.find(Id::random(), dir_.fd(), true));
  EXPECT_EQ(2 * each, cache.bytes());
  cache.drop_idle();
  EXPECT_EQ(0U, cache.bytes());
}

}  // namespace
}  // namespace voldfs::store
