#include "brick/replica/tree/recording_disk.h"

#include <sys/sysmacros.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <thread>

#include "brick/replica/tree/applier.h"
#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/update_codec.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/tables/settled_txns.h"
#include "brick/wire/status.h"
#include "brick/wire/statx.h"
#include "tests/lib/failing_call.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/tree/random_changes.h"
#include "tests/unit/brick/replica/tree/test_tree.h"
#include "tests/unit/brick/store/loop_disk.h"

namespace voldfs::replica {
namespace {

struct RecordedPair {
  explicit RecordedPair(const std::string& primary_above = {}, const std::string& secondary_above = {})
      : primary(primary_above), secondary(secondary_above) {
    primary.tree().begin_term(1);
  }

  unique_fd create(const char* name, mode_t mode = 0644) {
    return unique_fd(disk.openat(primary.root(), name, O_RDWR | O_CREAT | O_CLOEXEC, mode));
  }
  ssize_t write(const unique_fd& file, size_t size, off_t offset, int flags = 0) {
    return disk.pwrite(file.get(), std::vector(size, std::byte{'x'}), offset, flags);
  }
  ssize_t copy_range(const unique_fd& from, off_t from_offset, const unique_fd& to, off_t to_offset, size_t size) {
    return disk.copy_file_range(from.get(), &from_offset, to.get(), &to_offset, size);
  }
  bool has_sent_copy() const { return copied_range(sink.updates.back().bytes).has_value(); }
  InodeKey key(const unique_fd& file) const { return primary.tree().key_of(file.get()).value(); }

  void apply() {
    const auto updates = std::exchange(sink.updates, {});
    for (const auto& update : updates) {
      const int op = static_cast<int>(update.bytes[0]);
      applied_ops.insert(op);
      ASSERT_EQ(outcome_of(applier.apply(update.bytes, update.ctimes)), 0) << "operation " << op;
    }
  }
  void expect_equal() {
    apply();
    EXPECT_EQ(describe_tree(primary.tree()), describe_tree(secondary.tree()));
    EXPECT_TRUE(sink.failures.empty());
  }

  void run_randomly(int threads, int rounds, int calls) {
    uint64_t seed = test::begin_with_seed();
    for (const TestTree* each : {&primary, &secondary}) each->tree().ctimes().watch_from(time_of_day());
    std::vector<RandomChanges> users;
    users.reserve(threads);
    for (int i = 0; i < threads; ++i) users.emplace_back(disk, primary.root(), seed++);
    for (int round = 0; round < rounds && !testing::Test::HasFailure(); ++round) {
      std::vector<std::jthread> running;
      running.reserve(threads);
      for (RandomChanges& user : users) running.emplace_back([&] { user.run(calls); });
      running.clear();
      expect_equal();
      EXPECT_EQ(describe_ctimes(primary.tree()), describe_ctimes(secondary.tree()));
      EXPECT_EQ(out_of_band_paths(primary.tree()) + out_of_band_paths(secondary.tree()), "");
    }
    applied_ops.erase(static_cast<int>(TreeUpdate::Op::kCopy));  // few copies are large enough
    EXPECT_EQ(applied_ops.size(), 14U) << "every other operation but kStore";
  }

  const store::RootScope root;
  TestTree primary, secondary;
  CollectingSink sink;
  RecordingDisk disk{primary.tree(), sink};
  UpdateApplier applier{secondary.tree()};
  std::set<int> applied_ops;
};

class RecordingDiskTest : public testing::Test, public RecordedPair {};

TEST_F(RecordingDiskTest, RandomCalls_TreesStayEqual) { run_randomly(1, 100, 80); }
TEST_F(RecordingDiskTest, RandomCallsOfFourThreads_TreesStayEqual) { run_randomly(4, 10, 500); }

TEST_F(RecordingDiskTest, Copy_NamesItsSource_OnlyIfAllHaveThat) {
  constexpr ssize_t kSize = kUpdateDataMax + 7;
  const unique_fd source = create("source"), target = create("target");
  ASSERT_EQ(write(source, kSize, 5), kSize);
  for (const unique_fd* to : {&target, &source}) {
    ASSERT_EQ(copy_range(source, 3, *to, 2 * kSize, kSize), kSize);
    EXPECT_TRUE(has_sent_copy());
  }
  sink.source_state = SourceState::kOtherSuspect;
  ASSERT_EQ(copy_range(source, 0, target, 0, kSize), kSize);
  EXPECT_FALSE(has_sent_copy());
  sink.source_state = SourceState::kShared;
  sink.before_begin = [&] { disk.ftruncate(source.get(), kComparedCopyMin); };
  ASSERT_EQ(copy_range(source, 0, target, 1, kSize), ssize_t{kComparedCopyMin});
  sink.before_begin = [&] { disk.unlinkat(primary.root(), "source", 0); };
  ASSERT_EQ(copy_range(source, 0, target, 2, kSize), ssize_t{kComparedCopyMin});
  EXPECT_FALSE(has_sent_copy());
  expect_equal();
}

TEST_F(RecordingDiskTest, Copy_OfOtherBytesThanThePrimarys_IsRefused) {
  const unique_fd source = create("source"), target = create("target");
  ASSERT_GT(write(source, kUpdateDataMax, 0), 0);
  apply();
  const unique_fd rotten(::openat(secondary.root(), "source", O_WRONLY | O_CLOEXEC));
  ASSERT_EQ(::pwrite(rotten.get(), "?", 1, 1'000), 1);
  ASSERT_GT(copy_range(source, 0, target, 0, kUpdateDataMax), 0);
  EXPECT_TRUE(applier.apply(sink.updates.back().bytes).value().has_value());
  EXPECT_EQ(read_stat(open_entry(secondary.root(), "target")->get())->size, 0U);
}

TEST_F(RecordingDiskTest, SparseFileDeviceAndAtime_AreKept) {
  const unique_fd file = create("file");
  ASSERT_EQ(write(file, 10, 4 << 20), 10);
  const std::array<timespec, 2> times{{{11, 12}, {13, 14}}};
  ASSERT_EQ(disk.futimens(file.get(), times.data()), 0);
  ASSERT_EQ(disk.mknodat(primary.root(), "null", S_IFCHR | 0600, makedev(1, 3)), 0);
  ASSERT_EQ(disk.mknodat(primary.root(), "fifo", S_IFIFO | 0600, 0), 0);
  expect_equal();
  const unique_fd copy = open_entry(secondary.root(), "file").value();
  EXPECT_EQ(::lseek(copy.get(), 0, SEEK_DATA), 4 << 20);
  EXPECT_EQ(read_stat(copy.get())->atime, (Timestamp{11, 12}));
}

TEST_F(RecordingDiskTest, ChangeComesBeforeTheLock_ItemsAndVictimFollowIt) {
  const unique_fd file = create("file"), other = create("other");
  sink.before_begin = [&] { write(file, 100, 0); };
  ASSERT_EQ(write(file, 5, 0, RWF_APPEND), 5);
  EXPECT_EQ(sink.updates.back().items.at(0), (Item{Item::Kind::kData, key(file), {}, 100, 105}));
  ASSERT_EQ(disk.ftruncate(file.get(), 50), 0);
  EXPECT_EQ(sink.updates.back().items.at(0), (Item{Item::Kind::kData, key(file), {}, 50, 105}));
  sink.before_begin = [&] { write(file, 200, 0); };
  ASSERT_EQ(disk.ftruncate(file.get(), 1), 0);
  EXPECT_GE(sink.updates.back().items.at(0).end, 200U);
  sink.before_begin = [&] { EXPECT_EQ(disk.renameat(primary.root(), "other", primary.root(), "file"), 0); };
  ASSERT_EQ(disk.unlinkat(primary.root(), "file", 0), 0);
  expect_equal();
  for (const TestTree* each : {&primary, &secondary}) EXPECT_TRUE(each->tree().keys_from({1, 1}, 9)->empty());
}

TEST_F(RecordingDiskTest, Syncs_ReachTheSinkOutsideOfAChange) {
  const unique_fd file = create("file");
  ASSERT_EQ(write(file, 1, 0, RWF_SYNC), 1);
  ASSERT_EQ(write(file, 1, 0, RWF_DSYNC), 1);
  ASSERT_EQ(disk.sync_file_range(file.get(), 0, 1, SYNC_FILE_RANGE_WRITE), 0);
  ASSERT_EQ(disk.sync_file_range(file.get(), 0, 1, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER), 0);
  const std::pair data(key(file), SyncScope::kData);
  EXPECT_EQ(sink.syncs, (std::vector{std::pair(key(file), SyncScope::kInode), data, data}));
  apply();
  test::with_failing_call({SYS_fsync, EIO}, [&] {
    EXPECT_EQ(write(file, 1, 0, RWF_SYNC), -1);
    EXPECT_EQ(errno_of(sync_inode(secondary.tree(), key(file), SyncScope::kInode)), EIO);
    EXPECT_EQ(errno_of(sync_inode(secondary.tree(), {1, 99}, SyncScope::kInode)), 0);
  });
}

TEST_F(RecordingDiskTest, SinkRefuses_NothingChanges) {
  const unique_fd file = create("file");
  sink.refusal = ESHUTDOWN;
  EXPECT_EQ(write(file, 1, 0), -1);
  EXPECT_EQ(errno, ESHUTDOWN);
  RandomChanges(disk, primary.root(), 1).run(200);
  EXPECT_EQ(sink.updates.size(), 1U);
  expect_equal();
}

TEST_F(RecordingDiskTest, NoSpaceForTheKey_CreationIsUndone) {
  for (const uint32_t call : {SYS_fsetxattr, SYS_pwritev2}) {
    test::with_failing_call({call, ENOSPC}, [&] {
      EXPECT_FALSE(create("file"));
      EXPECT_EQ(errno, ENOSPC);
      EXPECT_EQ(disk.mkdirat(primary.root(), "dir", 0755), -1);
    });
  }
  EXPECT_EQ(names_in(primary.root()).value(), std::vector<std::string>{".voldfs"});
  expect_equal();
}

TEST_F(RecordingDiskTest, ReadOrWriteError_IsReportedWithItsRange) {
  const unique_fd file = create("file");
  std::array<std::byte, 8> out{};
  test::with_failing_call({SYS_pread64, EIO}, [&] { EXPECT_EQ(disk.pread(file.get(), out, 2), -1); });
  test::with_failing_call({SYS_pwrite64, EIO}, [&] { EXPECT_EQ(write(file, 8, 2), -1); });
  const std::vector<Item> range{{Item::Kind::kData, key(file), {}, 2, 10}};
  EXPECT_EQ(sink.failures, std::vector(1, range));  // a read has changed nothing, and is told as damage
}

TEST_F(RecordingDiskTest, ZeroingStopsHalfway_SecondaryGetsWhatWasDone) {
  const unique_fd file = create("file");
  ASSERT_EQ(write(file, 100'000, 0), 100'000);
  ASSERT_EQ(::fallocate(file.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 100, 32'768 - 100), 0);
  test::with_failing_call({SYS_fallocate, ENOSPC},
                          [&] { EXPECT_EQ(disk.fallocate(file.get(), FALLOC_FL_ZERO_RANGE, 100, 90'000), -1); });
  expect_equal();
}

TEST_F(RecordingDiskTest, Overwrite_FindsNoSpaceOnTheSecondary_FailsOnlyIfItChangesBytes) {
  const unique_fd file = create("file");
  ASSERT_EQ(write(file, 9'000, 1), 9'000);
  apply();
  ASSERT_EQ(write(file, 8'000, 1), 8'000);
  test::with_failing_call({SYS_pwritev2, ENOSPC}, [&] { expect_equal(); });
  ASSERT_EQ(write(file, 8'000, 0), 8'000);
  test::with_failing_call({SYS_pwritev2, ENOSPC},
                          [&] { EXPECT_EQ(outcome_of(applier.apply(sink.updates.back().bytes)), ENOSPC); });
  EXPECT_EQ(read_stat(open_entry(secondary.root(), "file")->get())->mtime, read_stat(file.get())->mtime);
}

TEST_F(RecordingDiskTest, SecondaryDiffers_UpdateFailsOrIsRefusedWithoutAChange) {
  const unique_fd file = create("file");
  ASSERT_EQ(write(file, 1, 0), 1);
  EXPECT_EQ(outcome_of(applier.apply(sink.updates[1].bytes)), ESTALE);
  ASSERT_EQ(outcome_of(applier.apply(sink.updates[0].bytes)), 0);
  EXPECT_EQ(outcome_of(applier.apply(sink.updates[0].bytes)), kConflict);
  ASSERT_EQ(::truncate((secondary.path() + "/file").c_str(), 9), 0);
  EXPECT_EQ(outcome_of(applier.apply(sink.updates[1].bytes)), kConflict);
  EXPECT_EQ(std::ifstream(secondary.path() + "/file").get(), 0);
}

TEST_F(RecordingDiskTest, SecondaryHasAFurtherLinkOutside_TakesWrites) {
  const unique_fd file = create("file");
  ASSERT_EQ(write(file, 1, 0), 1);
  ASSERT_EQ(outcome_of(applier.apply(sink.updates[0].bytes)), 0);
  std::filesystem::create_hard_link(secondary.path() + "/file", secondary.path() + "/.voldfs/outside");
  EXPECT_EQ(outcome_of(applier.apply(sink.updates[1].bytes)), 0);
}

TEST_F(RecordingDiskTest, MappedStores_ArriveAndMayOutliveTheFile) {
  const Id txn = Id::random(), object = Id::random();
  std::unique_ptr<store::SettledTxns> table;
  {
    const store::DiskScope scope(&disk);
    table = store::SettledTxns::open(primary.dot()).value();
  }
  table->add(txn, object);
  apply();
  EXPECT_TRUE(store::SettledTxns::open(secondary.dot()).value()->contains(txn, object));
  ASSERT_EQ(disk.unlinkat(primary.dot(), "settled", 0), 0);
  table->add(Id::random(), object);
  apply();
}

TEST_F(RecordingDiskTest, MappedFileWithHoles_NewApplierAllocatesIt) {
  const unique_fd healed = make_inode(secondary.dot(), "named", {.mode = S_IFREG | 0600}, {}).value();
  ASSERT_EQ(::ftruncate(healed.get(), 1 << 20), 0);
  const UpdateApplier after_heal(secondary.tree());
  EXPECT_GE(store::get_attr(healed.get())->blocks * S_BLKSIZE, 1U << 20);
}

TEST_F(RecordingDiskTest, Handles_AreValidOnEveryReplicaAndStaleOnAPlainBrick) {
  const store::Handles here(primary.root(), Id::random().bytes), there(secondary.root(), Id::random().bytes);
  const Id id = Id::random();
  const unique_fd file = create("file");
  const wire::ObjectRef old{id, here.make(file.get(), id, wire::ObjectType::kFile).value()};
  const store::DiskScope at_primary(&disk);
  ASSERT_TRUE(store::set_id(file.get(), id));
  const wire::ObjectRef keyed{id, here.make(file.get(), id, wire::ObjectType::kFile).value()};
  const wire::ObjectRef mistyped{id, here.make(file.get(), id, wire::ObjectType::kFifo).value()};
  EXPECT_TRUE(here.open(old, O_RDONLY));
  EXPECT_EQ(here.index_text(primary.root()).value(), "key:0:1");
  EXPECT_TRUE(store::export_xattrs(file.get(), true)->empty());
  apply();

  RecordingDisk successor(secondary.tree(), sink);
  const store::DiskScope at_successor(&successor);
  EXPECT_TRUE(there.open(keyed, O_RDWR));
  EXPECT_TRUE(there.open_index_text("key:0:1", O_RDONLY));
  EXPECT_EQ(errno_of(there.open_index_text("key:0:", O_RDONLY)), EINVAL);
  for (const wire::ObjectRef& ref : {old, mistyped, {Id::random(), keyed.handle}})
    EXPECT_EQ(errno_of(there.open(ref, O_RDONLY)), wire::kStaleHandle);

  const store::DiskScope plain(nullptr);
  EXPECT_EQ(errno_of(here.open(keyed, O_RDONLY)), wire::kStaleHandle);
  EXPECT_EQ(errno_of(here.open_index_text("key:0:1", O_RDONLY)), ESTALE);
}

TEST_F(RecordingDiskTest, MtimeFromAClockThatIsALittleAhead_DoesNotCountAsSetByAUser) {
  const store::DiskScope scope(&disk);
  for (const time_t ahead_s : {1, 3600}) {
    const std::array<timespec, 2> times{{{0, UTIME_OMIT}, {::time(nullptr) + ahead_s, 0}}};
    ASSERT_EQ(::futimens(primary.root(), times.data()), 0);
    EXPECT_EQ(wire::is_set_ahead(store::get_attr(primary.root()).value()), ahead_s == 3600);
  }
}

class RecordingDiskSlow : public testing::TestWithParam<const char*> {};

TEST_P(RecordingDiskSlow, RandomCalls_TreesStayEqual) {
  const store::LoopDisk disk(GetParam());
  RecordedPair(disk.path(), disk.path()).run_randomly(3, 50, 200);
}

TEST_P(RecordingDiskSlow, RandomCallsOnAFullPrimary_TreesStayEqual) {
  const store::LoopDisk full(GetParam()), roomy(GetParam());
  RecordedPair pair(full.path(), roomy.path());
  pair.run_randomly(1, 1, 10'000);
  const unique_fd filler(::open((full.path() + "/filler").c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  constexpr off_t kStep = 64 << 10;
  for (off_t size = 0; ::fallocate(filler.get(), 0, size, kStep) == 0;) size += kStep;
  pair.run_randomly(1, 60, 100);
}

INSTANTIATE_TEST_SUITE_P(, RecordingDiskSlow, testing::Values("ext4", "xfs"),
                         [](const auto& each) { return std::string(each.param); });

// The primary's own check of the ctime is not on here, as if the foreign call had raced with the client's.
TEST_F(RecordingDiskTest, OwnerOrModeThatNoCallHasSet_IsRefused) {
  using Call = std::function<int(RecordedPair&, int)>;
  const std::vector<Call> of_clients{
      [](RecordedPair& pair, int fd) { return pair.disk.futimens(fd, nullptr); },
      [](RecordedPair& pair, int fd) { return pair.disk.ftruncate(fd, 5); },
      [](RecordedPair& pair, int fd) { return pair.disk.fchown(fd, -1, 7); },
      [](RecordedPair& pair, int fd) { return pair.disk.setxattrat(fd, "", "user.a", {}, 0); },
      [](RecordedPair& pair, int fd) { return pair.disk.linkat(fd, "", pair.primary.root(), "link", AT_EMPTY_PATH); },
      [](RecordedPair& pair, int) { return pair.disk.mkdirat(pair.primary.root(), "dir", 0700); }};
  for (const Call& call : of_clients) {
    for (const bool is_of_owner : {false, true}) {
      RecordedPair pair;
      const unique_fd file = pair.create("file");
      pair.expect_equal();
      const std::string before = describe_tree(pair.secondary.tree());
      const int out_of_band = &call == &of_clients.back() ? pair.primary.root() : file.get();
      ASSERT_EQ(is_of_owner ? ::fchown(out_of_band, 33, -1) : ::fchmod(out_of_band, 0777), 0);
      ASSERT_EQ(call(pair, file.get()), 0);
      EXPECT_TRUE(pair.applier.apply(pair.sink.updates.at(0).bytes).value().has_value()) << &call - of_clients.data();
      EXPECT_EQ(describe_tree(pair.secondary.tree()), before);
    }
  }
}

TEST_F(RecordingDiskTest, LinkFromABackup_FailsNoRemoval) {
  for (const bool is_at_primary : {false, true}) {
    RecordedPair pair;
    pair.create("file");
    pair.expect_equal();
    const TestTree& tree = is_at_primary ? pair.primary : pair.secondary;
    ASSERT_EQ(::linkat(tree.root(), "file", tree.dot(), "backup-link", 0), 0);
    ASSERT_EQ(pair.disk.unlinkat(pair.primary.root(), "file", 0), 0);
    pair.expect_equal();
  }
}

}  // namespace
}  // namespace voldfs::replica
