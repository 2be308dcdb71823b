#include <gtest/gtest.h>
#include <sys/sysmacros.h>

#include <fstream>
#include <set>

#include "brick/replica/heal/limits.h"
#include "tests/lib/eventually.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/heal/scripted_primary.h"
#include "tests/unit/brick/replica/net/link_pair.h"
#include "tests/unit/brick/replica/tree/random_changes.h"

namespace voldfs::replica {
namespace {

class Heal : public HealFixture {
 protected:
  static struct stat stat_of(const std::string& path) {
    struct stat status {};
    EXPECT_EQ(::lstat(path.c_str(), &status), 0) << path;
    return status;
  }
  static std::string read(const std::string& path, uint64_t offset, size_t size) {
    std::string bytes(size, '\0');
    EXPECT_TRUE(std::ifstream(path).seekg(static_cast<off_t>(offset)).read(bytes.data(), std::ssize(bytes))) << path;
    return bytes;
  }
  void set_flags(const std::string& path, int flags) {
    ASSERT_EQ(disk().set_flags(open_entry(source.root(), path.c_str()).value().get(), FS_EXTENT_FL | flags), 0);
  }
  // Leaves about 1 MiB free.
  void fill_target() {
    const unique_fd ballast(::open(target.path(".voldfs/ballast").c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    off_t size = 0;
    while (::fallocate(ballast.get(), 0, size, kMiB) == 0) size += kMiB;
    ASSERT_EQ(::ftruncate(ballast.get(), size - static_cast<off_t>(kMiB)), 0);
  }
};

TEST_F(Heal, InodesWithoutKeysOnBothSides_TargetBecomesACopy) {
  for (const JournaledTree* each : {&source, &target})
    each->tree().ctimes().watch_from({INT64_MAX, 0});  // as if all of this were from before the set
  std::filesystem::create_directories(source.path("a/b/c"));
  source.overwrite("a/b/c/file", 100'000, "adopted");
  std::filesystem::create_hard_link(source.path("a/b/c/file"), source.path("link"));
  std::filesystem::create_symlink("a/b", source.path("symlink"));
  ASSERT_EQ(::mknod(source.path("fifo").c_str(), S_IFIFO | 0640, 0), 0);
  ASSERT_EQ(::mknod(source.path("null").c_str(), S_IFCHR | 0600, makedev(1, 3)), 0);
  source.overwrite(".voldfs/state", 0, "source");
  std::filesystem::create_directories(target.path("link/x/y"));
  target.overwrite("a", 0, "in the way");
  target.overwrite(".voldfs/state", 0, "target");

  EXPECT_TRUE(heal_and_compare().is_full);
  EXPECT_EQ(read(target.path(".voldfs/state"), 0, 6), "target");
}

TEST_F(Heal, NamesChangedAndChangedBack_TargetLearnsTheCtimes) {
  write_files("file", 2, 10);
  join_and_leave();
  rename("file0", "moved");
  rename("moved", "file0");
  ASSERT_EQ(disk().linkat(source.root(), "file1", source.root(), "link", 0), 0);
  unlink("link");
  EXPECT_FALSE(heal_and_compare().is_full);
}

TEST_F(Heal, OnlyACtimeIsHealed_TargetPassesItOn) {
  JournaledTree third;
  write("file", 10);
  join(third);
  join_and_leave();
  primary->drop(third);
  ASSERT_EQ(disk().fchmod(open("file").get(), stat_of(source.path("file")).st_mode), 0);
  heal_and_compare();
  elect(target);
  ASSERT_EQ(primary->heal(third).error, "");
  EXPECT_EQ(describe_ctimes(source.tree()), describe_ctimes(third.tree()));
}

TEST_F(Heal, TargetKnowsNoCtimes_GetsNone) {
  write("file", 10);
  primary->link_features = 0;
  ASSERT_EQ(primary->heal(target).error, "");
  expect_equal_trees();
  const unique_fd file = open_entry(target.root(), "file").value();
  const Timestamp own = read_ctime(file.get()).value();
  EXPECT_EQ(target.tree().ctimes().translate(target.tree().key_of(file.get()).value(), own), own);
  EXPECT_EQ(out_of_band_paths(target.tree()), "");
}

TEST_F(Heal, FullHeal_SendsDataOnceAndKeepsHolesPreallocationAndAtime) {
  write("sparse", 20 * kMiB, 4 * kMiB);
  write("sparse", 4096, uint64_t{1} << 40);
  ASSERT_EQ(disk().fallocate(open("reserved").get(), 0, 0, 8 * kMiB), 0);
  const std::array<timespec, 2> long_ago{{{1000, 0}, {2000, 0}}};
  for (const char* name : {"sparse", ""}) ASSERT_EQ(disk().utimensat(source.root(), name, long_ago.data()), 0);

  const HealOutcome outcome = primary->heal(target);
  ASSERT_EQ(outcome.error, "");
  EXPECT_LT(outcome.bytes_sent, 21 * kMiB);
  EXPECT_LT(outcome.bytes_read, 21 * kMiB);
  for (const char* name : {"sparse", ""}) EXPECT_EQ(stat_of(source.path(name)).st_atime, 1000);
  EXPECT_LT(stat_of(target.path("sparse")).st_blocks, 21 * 2048);
  EXPECT_GE(stat_of(target.path("reserved")).st_blocks, 8 * 2048);
  EXPECT_EQ(read(target.path("sparse"), uint64_t{1} << 40, 4096), read(source.path("sparse"), uint64_t{1} << 40, 4096));
}

TEST_F(Heal, LargeImage_CostsWhatHasChanged) {
  constexpr uint64_t kGiB = 1024 * kMiB;
  for (uint64_t i = 0; i <= 10; ++i) write("image", 4 * kMiB, i * kGiB);
  const auto expect_healed = [&](JournaledTree& replica, uint64_t offset, uint64_t read_mib) {
    const HealOutcome outcome = primary->heal(replica);
    EXPECT_EQ(outcome.error, "");
    EXPECT_LE(outcome.bytes_read, read_mib * kMiB);
    EXPECT_LT(outcome.bytes_sent, kMiB + 10'000);
    EXPECT_TRUE(read(source.path("image"), offset, kMiB) == read(target.path("image"), offset, kMiB));
    primary->checkpoint();
  };
  // A secondary is killed.
  join_and_leave();
  target.restart();
  write("image", kMiB, 5 * kGiB);
  expect_healed(target, 5 * kGiB, 2);
  // The whole site loses power. The dirty region has 4 MiB of data on each replica.
  write("image", kMiB, 6 * kGiB);
  ASSERT_EQ(::fsync(open("image").get()), 0);
  primary.reset();
  source.lose_power();
  target.lose_power();
  elect(source);
  expect_healed(target, 6 * kGiB, 8);
  // A primary that was cut off returns with a change that nobody else has.
  primary->drop(target);
  write("image", kMiB, 7 * kGiB);
  elect(target);
  expect_healed(source, 7 * kGiB, 2);
}

TEST_F(Heal, LongLogOfRandomWrites_CostsNoMoreThanTheFile) {
  write("image", 8 * kMiB);
  join_and_leave();
  for (uint64_t i = 0; i < 8000; ++i) write("image", 1, i * 7919 % 1024 * 8192);
  EXPECT_LT(heal_and_compare({.freeze_ms = 60'000, .work_max = 1000}).bytes_sent, 9 * kMiB);
}

TEST_F(Heal, DataThatAFailedSyncLeftOnlyInTheCache_IsWrittenAgain) {
  join(target);
  write("file", 4096);
  primary->drop(target);
  {
    const unique_fd file = open_entry(target.root(), "file").value();
    int block = 0;
    ASSERT_EQ(::fsync(file.get()), 0);
    ASSERT_EQ(::ioctl(file.get(), FIBMAP, &block), 0);
    target.overwrite("../image", block * stat_of(target.path("file")).st_blksize, "never written");
  }
  target.journal().invalidate(Condition::kLostCache, {});
  target.restart();
  join_and_leave();
  target.lose_power();
  expect_equal_trees();
}

TEST_F(Heal, OrderlyStopWithoutACheckpoint_CostsOnlyWhatWasMissed) {
  join(target);
  write("new", 4 * kMiB);
  primary->drop(target);
  ASSERT_TRUE(target.journal().close());
  target.lose_power();
  write("new", 4096);
  EXPECT_EQ(heal_and_compare().bytes_read, 2 * 4096U);
}

TEST_F(Heal, RenamesThatTurnAPathOver_CopyNothing) {
  for (const char* dir : {"z", "z/y", "z/y/x", "z/y/x/w"}) {
    mkdir(dir);
    write(std::string(dir) + "/file", 100'000);
  }
  join_and_leave();
  rename("z/y/x", "x");
  rename("z/y", "x/w/y");
  rename("z", "x/w/y/z");
  rename("x/file", "x/w/moved");
  EXPECT_EQ(heal_and_compare().bytes_read, 0U);
}

TEST_F(Heal, MoveThatWouldMakeACycle_IsResolved) {
  // The innermost directory has the lowest key, so it is healed while it is still below "outer".
  for (const char* dir : {"inner", "middle", "outer", "top"}) mkdir(dir);
  write("inner/file", 100'000);
  rename("inner", "middle/inner");
  rename("middle", "outer/middle");
  rename("outer", "top/outer");
  join_and_leave();
  rename("top/outer/middle", "top/middle");
  rename("top/outer", "top/middle/inner/outer");
  EXPECT_EQ(heal_and_compare().bytes_read, 0U);
}

TEST_F(Heal, TreeRemovedByADeposedPrimary_ComesBack) {
  mkdir("a");
  mkdir("a/b");
  write("a/b/file", 100'000);
  join_and_leave();
  unlink("a/b/file");
  unlink("a/b", AT_REMOVEDIR);
  unlink("a", AT_REMOVEDIR);
  elect(target);
  EXPECT_FALSE(primary->heal(source).is_full);
  expect_equal_trees();
  EXPECT_EQ(stat_of(source.path("a/b/file")).st_size, 100'000);
}

TEST_F(Heal, ImmutableInodes_AreChangedMovedAndRemoved) {
  mkdir("d");
  write_files("d/", 3, 10);
  for (const char* path : {"d", "d/0", "d/1", "d/2"}) set_flags(path, FS_IMMUTABLE_FL);
  join_and_leave();
  for (const char* path : {"d", "d/0", "d/1", "d/2"}) set_flags(path, 0);
  write("d/0", 20);
  rename("d/1", "d/one");
  unlink("d/2");
  for (const char* path : {"d", "d/0", "d/one"}) set_flags(path, FS_IMMUTABLE_FL);
  heal_and_compare();
}

TEST_F(Heal, MappedFiles_AreComparedWithoutBeingLogged) {
  mkdir(".voldfs/sessions");
  const std::array paths{".voldfs/sessions/7", ".voldfs/settled", ".voldfs/named"};
  for (const char* path : paths) write(path, 100'000);
  join_and_leave();
  for (const char* path : paths) source.overwrite(path, 70'000, "slot");
  heal_and_compare();
  for (const char* path : paths) EXPECT_EQ(read(target.path(path), 70'000, 4), "slot");
}

TEST_F(Heal, ManySmallFiles_TakeFewRoundTrips) {
  const auto files = static_cast<int>(test::environment("VOLDFS_FILES", 1000));
  write_files("old", files / 2, 4096);
  join_and_leave();
  write_files("old", files / 2, 4096);
  write_files("new", files / 2, 4096);
  const HealOutcome outcome = heal_and_compare();
  EXPECT_LT(outcome.requests, 20U + static_cast<unsigned>(files) / 200);
  EXPECT_LT(outcome.bytes_sent, uint64_t{4300} * static_cast<unsigned>(files));
}

using HealSlow = Heal;

TEST_F(HealSlow, RemovedDirectoryWithMoreFilesThanAReportHolds_LeavesNothing) {
  constexpr size_t kFiles = kReportEntriesMax + 100;
  std::filesystem::create_directory(source.path("dir"));
  for (size_t i = 0; i < kFiles; ++i) source.overwrite("dir/" + std::to_string(i), 0, "");
  join_and_leave();
  for (size_t i = 0; i < kFiles; ++i) unlink("dir/" + std::to_string(i));
  unlink("dir", AT_REMOVEDIR);
  heal_and_compare();
  EXPECT_LE(stat_of(target.path(".voldfs/replica/staging")).st_size, kEmptyStagingBytesMax);
}

TEST_F(Heal, FileRenamedBehindAFullHeal_IsNotMissed) {
  mkdir("early");
  write_files("", 30, 10);
  mkdir("late");
  std::filesystem::create_directory(source.path("late/keyless"));
  source.overwrite("late/keyless/file", 0, "data");
  bool is_renamed = false;
  heal_and_compare({.batch_steps = 4}, [&](HealMessage) {
    std::error_code absent;
    if (std::filesystem::file_size(target.path("5"), absent) == 10 && !std::exchange(is_renamed, true)) {
      rename("late/keyless", "early/keyless");
    }
    return true;
  });
  EXPECT_TRUE(is_renamed);
}

TEST_F(Heal, InterruptedFullHeal_ResumesAfterAPowerLoss) {
  write_files("", 30, 100'000);
  int checkpoints = 0;
  const auto cut = [&](HealMessage type) { return type != HealMessage::kCheckpoint || ++checkpoints < 25; };
  EXPECT_NE(primary->heal(target, {.checkpoint_ms = 0}, cut).error, "");
  target.lose_power();
  EXPECT_EQ(target.journal().state().condition, Condition::kUnusable);
  write("0", 10);
  const HealOutcome outcome = heal_and_compare();
  EXPECT_TRUE(outcome.is_full);
  EXPECT_LT(outcome.bytes_read, 12 * 100'000U);
}

TEST_F(Heal, InterruptedHealFromAnotherPrimary_IsUndone) {
  JournaledTree third;
  write("file", 100'000);
  for (const bool is_killed : {false, true}) {
    elect(source);
    join(third);
    join_and_leave();
    primary->drop(third);
    write("file", 100'000);
    EXPECT_NE(primary->heal(target, {}, [](HealMessage type) { return type != HealMessage::kFinish; }).error, "");
    if (is_killed) target.restart();
    elect(third);
    EXPECT_FALSE(primary->heal(target).is_full);
    EXPECT_EQ(describe_tree(third.tree()), describe_tree(target.tree()));
  }
  primary.reset();
}

TEST_F(Heal, DamagedLogOnEitherSide_ComparesEverything) {
  write("file", 100);
  join(target);
  for (JournaledTree* damaged : {&source, &target}) {
    for (const std::string log : {"changes", "dirty", "journal"}) {
      SCOPED_TRACE(log);
      primary.reset();
      target.overwrite("file", 0, log);
      // A restart writes new blocks, so the change log is damaged afterwards.
      if (log != "changes") damaged->overwrite(".voldfs/replica/" + log, 0, std::string(16384, '\0'));
      damaged->restart();
      if (log == "changes") std::filesystem::resize_file(damaged->path(".voldfs/replica/changes"), 0);
      elect(source);
      EXPECT_TRUE(heal_and_compare().is_full);
      primary->checkpoint();
    }
  }
}

TEST_F(Heal, FileThatWasPutOnThePrimaryByHand_IsFoundOnceItChanges) {
  mkdir("dir");
  write("large", kMiB);
  join_and_leave();
  source.overwrite("dir/by hand", 0, "data");
  write("dir/by hand", 2);
  EXPECT_LT(heal_and_compare().bytes_read, 100U);
}

TEST_F(Heal, FullTarget_UsesTheSpaceThatLaterRemovalsMake) {
  write("grows", 1);
  mkdir("dir");
  write("dir/goes", 8 * kMiB);
  write("shrinks", 32 * kMiB);
  join_and_leave();
  fill_target();
  unlink("dir/goes");
  ASSERT_EQ(disk().ftruncate(open("shrinks").get(), 0), 0);
  write("grows", 36 * kMiB);
  heal_and_compare({.freeze_ms = 60'000, .batch_steps = 4});
}

TEST_F(Heal, TargetWithoutSpace_FailsNamingTheFileAndLaterSucceeds) {
  mkdir("dir");
  join_and_leave();
  fill_target();
  write("dir/large", 16 * kMiB);  // more than the reserve
  EXPECT_EQ(primary->heal(target).error, "On the other replica: Cannot write /dir/large: No space left on device.");
  target.restart();
  EXPECT_EQ(target.journal().state().condition, Condition::kUnusable);
  std::filesystem::remove(target.path(".voldfs/ballast"));
  EXPECT_FALSE(heal_and_compare().is_full);
}

TEST_F(Heal, FullTarget_PaysFromItsReserve) {
  join_and_leave();
  fill_target();
  write("missed", 3 * kMiB);
  heal_and_compare();
  for (int i = 0; i < 100; ++i) mkdir("streamed" + std::to_string(i));
  expect_equal_trees();
}

TEST_F(Heal, ReadingFirst_CoversBothLogsAndLosesNoWork) {
  write("suspect", kMiB);
  join_and_leave();
  target.overwrite("suspect", 0, "wrong");
  const Item suspect{Item::Kind::kData, target.tree().key_at(target.root(), "suspect").value(), {}, 0, kMiB};
  target.journal().invalidate(Condition::kInexact, {&suspect, 1});
  write_files("missed", 20, 4096);
  const HealOptions options{.freeze_ms = 60'000, .work_max = 8, .reads_first = true};
  const auto only_logs = [](HealMessage type) { return type != HealMessage::kPatches; };
  EXPECT_GE(primary->heal(target, options, only_logs).bytes_read, kMiB + size_t{20} * 4096);
  EXPECT_EQ(target.journal().state().condition, Condition::kInexact);
  EXPECT_FALSE(heal_and_compare(options).is_full);
}

TEST_F(Heal, SteadyWriters_DoNotKeepItFromEnding) {
  const uint64_t seed = test::begin_with_seed();
  std::atomic<int> changes = 0;
  for (uint64_t round = 0; round < 5; ++round) {
    {
      const auto change = [&](const std::stop_token& stop, uint64_t own_seed) {
        for (RandomChanges random(disk(), source.root(), own_seed); !stop.stop_requested(); ++changes) random.run(1);
      };
      const std::jthread one(change, seed + round), other(change, ~seed + round);
      const std::jthread appender([&](const std::stop_token& stop) {
        for (uint64_t offset = 0; !stop.stop_requested(); offset += 10)
          write("log" + std::to_string(round), 10, offset);
      });
      ASSERT_TRUE(test::eventually([&] { return changes > 200; }));
      ASSERT_EQ(primary->heal(target).error, "");
    }
    expect_equal_trees();
    primary->drop(target);
    changes = 0;
  }
}

TEST_F(Heal, RoundsThatDoNotShrink_DelayTheWriters_AsLongAsTheHealTakesAndThenLonger) {
  constexpr int64_t kLinkMs = 500, kRoundCostMax = 1'000;
  std::set<int64_t> delays_us;
  primary->ignores_delay = true;  // the writes below are part of the round's time
  write_files("", 200, 10);
  heal_and_compare({.freeze_ms = 60'000}, [&](HealMessage type) {
    if (primary->delay_us() > 0) delays_us.insert(primary->delay_us());
    if (type != HealMessage::kRetry || delays_us.size() >= 2 || primary->is_frozen()) return true;
    write_files("", 200, 10);
    std::this_thread::sleep_for(std::chrono::milliseconds(kLinkMs));  // a slow link
    return true;
  });
  ASSERT_GE(delays_us.size(), 2U);
  EXPECT_GE(*delays_us.begin(), kLinkMs * 1'000 / kRoundCostMax);
  EXPECT_GE(*delays_us.rbegin(), 2 * *delays_us.begin());
}

TEST_F(Heal, StalledLastRound_ThawsAndIsRepeated) {
  bool has_stalled = false;
  heal_and_compare({.freeze_ms = 500}, [&](HealMessage) {
    if (primary->is_frozen() && !std::exchange(has_stalled, true)) write("waits for the thaw", 10);
    return true;
  });
  EXPECT_TRUE(has_stalled);
}

TEST_F(Heal, SilentPeer_EndsItWithoutAChange) {
  const LinkPair links = make_link_pair().value();
  const TreeState before = source.journal().state();
  EXPECT_EQ(serve_heal(source.tree(), source.journal(), source.quarantine(), *links.first, {.silence_ms = 20}),
            explain("The other replica does not respond."));
  EXPECT_TRUE(source.journal().state() == before);
  HealProgress progress;
  EXPECT_EQ(
      heal(source.tree(), source.journal(), source.quarantine(), *links.first, *primary, progress, {.silence_ms = 20}),
      explain("The other replica does not respond."));
}

}  // namespace
}  // namespace voldfs::replica
