#include "brick/store/tables/retired_entries.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "brick/base/disk/exists_at.h"
#include "brick/replica/tree/recording_disk.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/tables/damage_watch.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/status.h"
#include "tests/unit/brick/replica/tree/test_tree.h"

// The index of directories on the disk of a primary, which retires the entries of removed directories.
namespace voldfs::replica {
namespace {

using store::IdFolder;
using store::RetiredEntries;

class RetiredIndexEntries : public testing::Test, public TestTree {
 protected:
  RetiredIndexEntries() {
    tree().begin_term(1);
    take_over();
  }

  // Forgets everything that is not on the disk, as a new primary does.
  void take_over() {
    directories_ = std::make_unique<store::Directories>(root(), dot(), handles_, store::Directories::Options());
    directories_->set_watch(store::DamageWatch::open(dot(), false, [] {}).value());
  }
  void make(const Id& id) {
    ASSERT_EQ(disk_.mkdirat(root(), id.hex().c_str(), 0700), 0);
    wire::DirRecord record{};
    record.id = id;
    record.parent = kRootId;
    record.role = wire::kRoleMember;
    ASSERT_EQ(errno_of(directories_->establish(open_entry(root(), id.hex().c_str()).value(), record)), 0);
  }
  Id make_in(uint8_t bucket) {
    Id id = Id::random();
    id.bytes[0] = bucket;
    make(id);
    return id;
  }
  void remove_directory(const Id& id) { ASSERT_EQ(disk_.unlinkat(root(), id.hex().c_str(), AT_REMOVEDIR), 0); }
  void remove(const Id& id) {
    remove_directory(id);
    ASSERT_EQ(errno_of(directories_->forget(id, true)), 0);
  }
  Id removed_in(uint8_t bucket) {
    const Id id = make_in(bucket);
    remove(id);
    return id;
  }
  void age_tombstone(const Id& id) {
    const std::array<timespec, 2> past{{{1000, 0}, {1000, 0}}};
    ASSERT_EQ(disk_.utimensat(directories_->tombstones().fd(), IdFolder::path(id).c_str(), past.data()), 0);
  }
  void sweep_for_an_hour() {
    for (size_t i = 0; i < RetiredEntries::kBuckets; ++i) directories_->sweep();
  }

  bool has_entry(const Id& id) const { return exists_at(directories_->index_fd(), IdFolder::path(id).c_str()).value(); }
  int find(const Id& id) { return errno_of(directories_->find(id)); }
  // Returns the number of the index's buckets whose names have changed since the last call.
  size_t take_changed_buckets() {
    std::set<InodeKey> changed;
    for (const auto& update : std::exchange(sink_.updates, {}))
      for (const Item& item : update.items)
        if (item.kind == Item::Kind::kEntry) changed.insert(item.inode);
    const int index = directories_->index_fd();
    return std::ranges::count_if(names_in(index).value(), [&](const std::string& bucket) {
      return changed.contains(tree().key_at(index, bucket.c_str()).value());
    });
  }

  CollectingSink sink_;
  RecordingDisk disk_{tree(), sink_};
  const store::DiskScope scope_{&disk_};
  const store::Handles handles_{root(), std::array<uint8_t, 16>()};
  std::unique_ptr<store::Directories> directories_;
};

TEST_F(RetiredIndexEntries, ScatteredRemovals_ChangeNoBucket_AndEachSweepOne) {
  std::vector<Id> ids;
  for (uint8_t bucket = 0; bucket < 30; ++bucket) ids.push_back(make_in(bucket));
  EXPECT_EQ(take_changed_buckets(), 30U);
  for (const Id& id : ids) remove(id);
  EXPECT_EQ(take_changed_buckets(), 0U);
  for (const Id& id : ids) EXPECT_EQ(find(id), wire::kDirRemoved);
  for (size_t i = 0; i < RetiredEntries::kBuckets; ++i) {
    directories_->sweep();
    EXPECT_LE(take_changed_buckets(), 1U);
  }
  for (const Id& id : ids) EXPECT_FALSE(has_entry(id));
  for (const Id& id : ids) EXPECT_EQ(find(id), wire::kDirRemoved);
}

TEST_F(RetiredIndexEntries, FullBatch_IsUnlinked_AndSoAreTheNextEntriesOfItsBucket) {
  std::vector<Id> ids;
  while (ids.size() < RetiredEntries::kBatch - 1) ids.push_back(removed_in(7));
  for (const Id& id : ids) EXPECT_TRUE(has_entry(id));
  ids.push_back(removed_in(7));
  ids.push_back(removed_in(7));
  for (const Id& id : ids) EXPECT_FALSE(has_entry(id));
  EXPECT_TRUE(has_entry(removed_in(8)));
}

TEST_F(RetiredIndexEntries, Listing_SkipsThem_AlsoAtTheNextPrimary) {
  for (int i = 0; i < 5; ++i) removed_in(1), removed_in(2);
  std::vector<Id> live{make_in(2), make_in(2)};
  std::ranges::sort(live);
  take_over();
  EXPECT_EQ(directories_->list({}, 100).value(), live);
  EXPECT_EQ(directories_->list({}, 1).value(), std::vector{live[0]});
  EXPECT_EQ(directories_->list(live[0], 1).value(), std::vector{live[1]});
  EXPECT_TRUE(directories_->list(live[1], 1).value().empty());
}

TEST_F(RetiredIndexEntries, EntryOfAnEarlierPrimary_GoesWithItsTombstone) {
  const Id id = removed_in(3);
  take_over();
  sweep_for_an_hour();
  EXPECT_EQ(find(id), wire::kDirRemoved);
  age_tombstone(id);
  sweep_for_an_hour();
  EXPECT_FALSE(has_entry(id));
  EXPECT_EQ(find(id), wire::kDirAbsent);
}

// An older release removes a tombstone without looking at the index.
TEST_F(RetiredIndexEntries, EntryThatOutlivesItsTombstone_IsNoDamage) {
  const Id id = removed_in(3);
  take_over();
  ASSERT_EQ(disk_.unlinkat(directories_->tombstones().fd(), IdFolder::path(id).c_str(), 0), 0);
  EXPECT_EQ(find(id), wire::kDirAbsent);
  EXPECT_FALSE(directories_->is_damaged());
}

TEST_F(RetiredIndexEntries, DirectoryThatComesBack_KeepsItsNewEntry) {
  const Id id = removed_in(3);
  ASSERT_TRUE(directories_->tombstones().take_back(id, {}));
  make(id);
  sweep_for_an_hour();
  take_over();
  EXPECT_EQ(find(id), 0);
}

TEST_F(RetiredIndexEntries, MarkedEntryOfALiveDirectory_OutlivesATombstone) {
  const Id id = make_in(3);
  ASSERT_TRUE(store::DamageWatch::mark_stale(directories_->index_fd(), id));
  ASSERT_TRUE(directories_->tombstones().make(id));
  age_tombstone(id);
  take_over();
  sweep_for_an_hour();
  EXPECT_TRUE(has_entry(id));
}

// The next primary finishes an interrupted removal by calling forget() again.
TEST_F(RetiredIndexEntries, RemovalThatIsCutAfterAnyStep_IsFinished) {
  for (uint8_t steps = 1; steps <= 4; ++steps) {
    const Id id = make_in(steps);
    const int index = directories_->index_fd();
    remove_directory(id);
    ASSERT_TRUE(steps < 2 || directories_->tombstones().make(id));
    ASSERT_TRUE(steps < 3 || store::DamageWatch::mark_stale(index, id));
    ASSERT_TRUE(steps < 4 || disk_.unlinkat(index, IdFolder::path(id).c_str(), 0) == 0);
    take_over();
    ASSERT_TRUE(directories_->forget(id, true));
    EXPECT_EQ(find(id), wire::kDirRemoved);
    EXPECT_TRUE(directories_->list({}, 100).value().empty());
    sweep_for_an_hour();
    EXPECT_FALSE(has_entry(id));
  }
  EXPECT_FALSE(directories_->is_damaged());
}

TEST_F(RetiredIndexEntries, DirectoryWithoutATombstone_LosesItsEntryAtOnce) {
  const Id id = make_in(3);
  remove_directory(id);
  ASSERT_TRUE(directories_->forget(id, false));
  EXPECT_FALSE(has_entry(id));
}

}  // namespace
}  // namespace voldfs::replica
