// What a restore looks at before it begins, and what it does when space, inodes or quotas are short.

#include <fcntl.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <array>
#include <map>

#include "brick/base/unique_fd.h"
#include "brick/wire/quota.h"
#include "brick/wire/snapshot.h"
#include "dht/components.h"
#include "tests/lib/mount.h"
#include "tests/mount/restore_site.h"

namespace voldfs::test {
namespace {

constexpr int kQuotaAppliedMs = 10'000;

void limit_directory(RestoreSite& site, const std::filesystem::path& path, uint64_t bytes) {
  const auto volume = site.servers.site().connect();
  dht::NodePtr dir = volume->root();
  for (const std::filesystem::path& name : path) dir = volume->lookup(dir, name.native(), {}).value().node;
  site.servers.site().change_map([&](dht::VolumeMap& map) {
    map.quotas.enabled = map.quotas.nests = true;
    map.quotas.generation = 1;
    std::erase_if(map.quotas.limits, [&](const Quota& quota) { return quota.directory == dir->id(); });
    map.quotas.limits.push_back({static_cast<uint32_t>(map.version + 1), dir->id(), {.hard = bytes}});
  });
  const uint64_t blocks = wire::QuotaUsage::of_file(bytes).blocks;
  EXPECT_TRUE(wait_until(kQuotaAppliedMs, [&] { return volume->statfs(dir, {}).value().blocks == blocks; }));
}

std::map<std::string, uint64_t> missing_limits(const dht::RestoreReport& report) {
  std::map<std::string, uint64_t> limits;
  for (const dht::MissingQuota& quota : report.missing_quotas) limits[quota.path] = quota.bytes.hard;
  return limits;
}

TEST(RestoreCases, Preview_SaysWhatWouldChange_AndChangesNothing) {
  RestoreSite site({.bricks = 1});
  site.run("mkdir d; echo 1 | tee d/gone >d/changed");
  const auto snapshot = site.take();
  site.run("rm d/gone; echo 2 >d/changed; mkdir new d/new");
  const Manifest before = manifest_of(site.root);
  const auto preview_of = [&](const char* path) {
    return RestoreSite::or_throw(
        dht::preview_restore(*site.servers.site().connect(), snapshot, {.path = path, .undo_name = site.next_name()}));
  };
  const dht::RestorePreview preview = preview_of("/d");
  EXPECT_THAT(preview.some_restored, testing::ElementsAre("/d/gone"));
  EXPECT_THAT(preview.some_removed, testing::ElementsAre("/d/new"));
  EXPECT_THAT(preview.some_reverted, testing::ElementsAre("/d/changed"));
  EXPECT_FALSE(preview.is_path_new);
  EXPECT_TRUE(preview_of("/new").is_path_new);
  EXPECT_EQ(mismatches(manifest_of(site.root), before), "");
  EXPECT_EQ(site.servers.site().list().snapshots.size(), 1U);

  site.run("touch d/later");
  const auto late = site.try_restore(snapshot, {.path = "/d", .agreed = preview});
  EXPECT_THAT(late ? "" : late.error(), testing::HasSubstr("since the restore was previewed"));
  site.run("rm d/later");
  EXPECT_TRUE(site.try_restore(snapshot, {.path = "/d", .agreed = preview}));
}

TEST(RestoreCases, Path_ThroughRenamedDirectoriesAndLinks_MeansWhatSnapsShows) {
  RestoreSite site;
  site.run("mkdir -p ada/plans v1; touch ada/plans/one file; ln -s v1 current; ln -s /ada absolute; ln -s .. up");
  const auto snapshot = site.take();
  site.run("mv ada smith; ln -s smith/plans link; ln -s .. smith/plans/back; mkdir v2; ln -sfn v2 current");
  for (const char* path :
       {"/smith/plans/one", "/link/one", "/link/back/", "/link/", "/link/.", "/smith/plans", "/smith"}) {
    site.run("rm smith/plans/one");
    EXPECT_THAT(site.restore(snapshot, path).preview.path, testing::StartsWith("/smith")) << path;
    EXPECT_EQ(site.run("ls smith/plans/one"), "smith/plans/one\n") << path;
  }
  for (const auto& [path, cause] :
       std::map<std::string, std::string>{{"/current/", "was different in the snapshot"},
                                          {"/absolute/plans", "where the volume is mounted"},
                                          {"/up/file", "out of the volume"},
                                          {"/file/", "not a directory"}})
    EXPECT_THAT(site.refusal(snapshot, path), testing::HasSubstr(cause));
  site.restore(snapshot, "/current");
  EXPECT_EQ(site.run("readlink current"), "v1\n");
}

// A mount cannot set these flags on a directory, but an adopted one may have them.
TEST(RestoreCases, ProtectedFileOrDirectory_InTheWay_IsRefusedBeforeAnyChange) {
  RestoreSite site({.bricks = 1});
  site.run("mkdir -p top/d/sub; cd top/d; echo 1 | tee gone log idle >sub/f");
  const auto snapshot = site.take();
  site.run("cd top/d; rm gone sub/f; echo 2 | tee -a log >new; chattr +i idle");
  const auto chattr = [&](char sign, char flag, const std::string& name) {
    if (name == "sub") site.servers.run_at({}, fmt::format("chattr {}{} $d/top/d/sub", sign, flag));
    else site.run(fmt::format("chattr {}{} top/d/{}", sign, flag, name));
  };
  for (const std::string name : {"log", "new", "sub"}) {
    for (const char flag : {'a', 'i'}) {
      chattr('+', flag, name);
      EXPECT_THAT(site.refusal(snapshot, "/top/d"), testing::HasSubstr("/top/d/" + name + " is immutable"));
      chattr('-', flag, name);
    }
  }
  EXPECT_EQ(site.restore(snapshot, "/top/d").names_restored, 2U);
}

TEST(RestoreCases, File_DuringAndAfterAnInterruptedRestore_IsWholeUnderEveryName) {
  for (const char* harm : {"true", "rm a/f b/link"}) {
    RestoreSite site;
    site.run("mkdir a b; head -c 2M /dev/urandom >a/f; ln a/f b/link");
    const Manifest expected = manifest_of(site.root);
    const std::string old_sum = site.run("cksum <a/f"), inode = site.run("stat -c %i a/f");
    const auto snapshot = site.take();
    const std::string new_sum = site.run("dd if=/dev/urandom of=a/f bs=1M count=2 conv=notrunc,fsync; cksum <a/f");
    site.run(harm);
    const auto stop_halfway = [&](const dht::RestoreProgress& progress) {
      for (const char* name : {"a/f", "b/link"})
        EXPECT_THAT(site.run(fmt::format("if [ -e {0} ]; then cksum <{0}; fi", name)),
                    testing::AnyOf("", old_sum, new_sum));
      return progress.copied_bytes < (1U << 20);
    };
    EXPECT_FALSE(site.try_restore(snapshot, {.progress = stop_halfway}));
    stop_halfway({});
    site.restore(snapshot);
    EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
    EXPECT_EQ(site.run("stat -c %i a/f"), inode);
  }
}

TEST(RestoreCases, OverwrittenImage_WithoutSpaceForAThirdCopy_ComesBackWithoutAnUndoSnapshot) {
  RestoreSite site({.bricks = 1, .disk_mib = 64});
  site.run("head -c 19M /dev/urandom >image");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  const std::string overwrite = "dd if=/dev/urandom of=image bs=1M count=19 conv=notrunc,fsync";
  site.run(overwrite);
  const dht::RestorePreview with_undo{.path = "/", .objects_reverted = 1, .is_equal = false};
  EXPECT_FALSE(site.try_restore(snapshot, {.agreed = with_undo}));
  EXPECT_FALSE(RestoreSite::or_throw(site.try_restore(snapshot, {})).undo);
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");

  site.run(overwrite + "; rm image");
  site.restore(snapshot);
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
  EXPECT_EQ(mismatches(site.servers.site().read(snapshot.name), expected), "");
}

TEST(RestoreCases, Restore_ThatDestroysNothing_GoesWithoutAnUndoSnapshotThatDoesNotFit) {
  RestoreSite site({.bricks = 1, .disk_mib = 32});
  site.run("mkdir d; cd d; touch $(seq 400)");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.run("chown -R 7 d; rm -r d");  // an undo snapshot would record each owner once more
  site.servers.run_at({}, "fallocate -l $((($(stat -f -c %a $d) - 450) * 4))K $d/.voldfs/ballast");
  EXPECT_FALSE(site.restore(snapshot).undo);
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
  EXPECT_EQ(site.servers.site().list().snapshots.size(), 1U);
}

// The restore frees more than it takes, but that may not be enough to lift the disk above its floor.
TEST(RestoreCases, DiskBelowItsFloor_RestoreThatAlsoRemoves_IsRefusedOrComplete) {
  RestoreSite site({.bricks = 1, .file_system = "xfs", .disk_mib = 310});
  site.run("head -c 70000 /dev/urandom >cut");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.run("truncate -s 3500 cut; head -c 300K /dev/urandom >new; sync new");
  const Manifest before = manifest_of(site.root);
  for (int free_blocks = 300; free_blocks < 1200; free_blocks += 100) {
    site.servers.run_at({}, fmt::format("cd $d/.voldfs; rm -f ballast; sync -f .; "
                                        "fallocate -l $((($(stat -f -c %a .) - {}) * 4))K ballast",
                                        free_blocks));
    const auto restored = site.try_restore(snapshot);
    if (restored) break;
    ASSERT_EQ(mismatches(manifest_of(site.root), before), "") << free_blocks << ": " << restored.error();
  }
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

TEST(RestoreCases, OverwrittenImage_OnAFullBtrfs_ComesBackThoughThatWritesBesideTheOldData) {
  RestoreSite site({.bricks = 1, .file_system = "btrfs", .disk_mib = 310});
  site.run("head -c 60M /dev/urandom >image");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.run("dd if=/dev/urandom of=image bs=1M count=60 conv=notrunc,fsync");
  site.servers.run_at({}, "sync -f $d; fallocate -l $(($(stat -f -c '%a * %S' $d) - 30000000)) $d/.voldfs/ballast");
  RestoreSite::or_throw(site.try_restore(snapshot, {.keeps_undo = false}));
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

TEST(RestoreCases, RemovedTree_OnADiskWithFewInodesOrBlocks_ComesBackAndStaysInTheSnapshot) {
  // Each leaves far less than an inode, or a block, for each of the 400 files.
  for (const char* fill :
       {"seq $(($(stat -f -c %d .) - 200)) | xargs touch", "fallocate -l $((($(stat -f -c %a .) - 450) * 4))K all"}) {
    RestoreSite site({.bricks = 1, .disk_mib = 32});
    site.run("mkdir -p d/e; cd d/e; for f in $(seq 400); do echo $f >$f; done; chown -R 7 ..");
    const Manifest expected = manifest_of(site.root);
    const auto snapshot = site.take();
    const unique_fd reader(::open((site.root / ".snaps" / snapshot.name / "d/e/7").c_str(), O_RDONLY | O_CLOEXEC));
    site.run("rm -rf d");
    site.servers.run_at({}, fmt::format("mkdir $d/.voldfs/ballast; cd $d/.voldfs/ballast; {}", fill));
    EXPECT_EQ(site.restore(snapshot).files_revived, 400U) << fill;
    EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
    std::array<char, 8> text{};
    EXPECT_EQ(::read(reader.get(), text.data(), text.size()), 2);
    site.servers.run_at({}, "rm -r $d/.voldfs/ballast");
    site.run("cd d/e; for f in $(seq 10 20); do echo new >$f; mv 1$f x$f; rm 2$f; chmod 0 3$f; done");
    EXPECT_EQ(mismatches(site.servers.site().read(snapshot.name), expected), "");
  }
}

TEST(RestoreCases, RemovedHardLinks_WhoseRecordsDoNotFit_ComeBackWithoutAnUndoSnapshot) {
  RestoreSite site({.bricks = 1, .disk_mib = 32});
  site.run("mkdir day1; cd day1; touch $(seq 600); cp -al ../day1 ../day2");
  const Manifest expected = manifest_of(site.root / "day2");
  const auto snapshot = site.take();
  site.run("rm -rf day2");
  site.servers.run_at({}, "fallocate -l $((($(stat -f -c %a $d) - 650) * 4))K $d/.voldfs/ballast");
  EXPECT_FALSE(site.restore(snapshot, "/day2").undo);
  EXPECT_EQ(mismatches(manifest_of(site.root / "day2"), expected), "");
}

TEST(RestoreCases, RemovedHardLinks_CountOnlyInQuotasThatLackTheirFile) {
  RestoreSite site({.bricks = 1});
  site.run("mkdir -p backups/day1 other; head -c 700K /dev/urandom >backups/day1/f");
  site.run("cp -al backups/day1 backups/day2; cp -al backups/day1 other/day3");
  const auto snapshot = site.take();
  site.run("rm -rf backups/day2 other/day3");
  limit_directory(site, "backups", 1 << 20);
  limit_directory(site, "other", 500'000);
  site.restore(snapshot, "/backups/day2");
  EXPECT_EQ(site.run("stat -c %h backups/day2/f"), "2\n");
  EXPECT_THAT(site.refusal(snapshot, "/other/day3"),
              testing::HasSubstr("exceed the quota of a directory above /other/day3"));
}

TEST(RestoreCases, RemovedFiles_ThatARebalanceHadMoved_NeedNoSpaceForTheirData) {
  RestoreSite site({.bricks = 1, .disk_mib = 64});
  site.run("mkdir d; cd d; for f in $(seq 24); do head -c 1M /dev/urandom >$f; done");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.servers.grow();
  site.servers.await_rebalance();
  site.run("touch d/1*");  // These have to be compared.
  site.take();
  site.run("rm -rf d");
  site.servers.run_at({.brick = 1}, "fallocate -l $((($(stat -f -c %a $d) - 1000) * 4))K $d/.voldfs/ballast");
  EXPECT_EQ(site.restore(snapshot).files_revived, 24U);
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

// The test's disks have inodes of 256 bytes, so each stub takes a block.
TEST(RestoreCases, RemovedTree_WhoseStubsDoNotFit_IsRefused) {
  RestoreSite site({.bricks = 2, .disk_mib = 32});
  site.run("mkdir d; cd d; touch $(seq 1200)");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.run("rm -rf d");
  site.servers.run_at({}, "fallocate -l $((($(stat -f -c %a $d) - 480) * 4))K $d/.voldfs/ballast");
  EXPECT_THAT(site.refusal(snapshot), testing::HasSubstr("MiB on brick"));
  site.servers.run_at({}, "rm $d/.voldfs/ballast");
  site.restore(snapshot);
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

// The files come back on the old brick, so half of them need a stub on the new one. The first restore that is not
// refused has the least room to spare.
TEST(RestoreCases, RemovedTree_AfterABrickWithFewInodesWasAdded_IsRefusedOrComplete) {
  RestoreSite site({.bricks = 1, .disk_mib = 32});
  site.run("mkdir d; cd d; touch $(seq 600)");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.run("rm -rf d");
  site.servers.grow();
  site.servers.await_rebalance();
  const Manifest before = manifest_of(site.root);
  site.servers.run_at(
      {.brick = 1}, "mkdir $d/.voldfs/ballast; cd $d/.voldfs/ballast; seq $(($(stat -f -c %d .) - 200)) | xargs touch");
  for (int freed = 0; freed < 400; freed += 25) {
    const auto restored = site.try_restore(snapshot);
    if (restored) break;
    ASSERT_EQ(mismatches(manifest_of(site.root), before), "") << freed << ": " << restored.error();
    site.servers.run_at({.brick = 1}, fmt::format("cd $d/.voldfs/ballast; rm $(seq {} {})", freed + 1, freed + 25));
  }
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

TEST(RestoreCases, RemovedTree_WhoseDirectoriesDoNotFit_IsRefused) {
  RestoreSite site({.bricks = 1, .disk_mib = 32});
  site.run("mkdir d; cd d; mkdir $(seq 200)");
  const auto snapshot = site.take();
  site.run("rm -rf d");
  site.servers.run_at(
      {}, "mkdir $d/.voldfs/ballast; cd $d/.voldfs/ballast; seq $(($(stat -f -c %d .) - 200)) | xargs touch");
  EXPECT_THAT(site.refusal(snapshot), testing::HasSubstr("inodes on brick"));
}

TEST(RestoreCases, Files_ThatHaveTradedSpaceOrPlacesInFullQuotas_ComeBack) {
  RestoreSite site({.bricks = 1});
  site.run("mkdir p q; for f in p/a q/b; do head -c 700K /dev/urandom >$f; done; touch p/empty");
  for (const char* dir : {"p", "q"}) limit_directory(site, dir, 1 << 20);
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  for (const char* harm : {": >p/a; cat q/b >p/empty", "mv p/a .; mv q/b p; mv a q"}) {
    site.run(harm);
    site.restore(snapshot);
    EXPECT_EQ(mismatches(manifest_of(site.root), expected), "") << harm;
  }
  site.run("mv p/a .; cp a p/other");
  EXPECT_THAT(site.refusal(snapshot, "/p/a"), testing::HasSubstr("exceed the quota of a directory above /p/a"));
  site.run("rm p/other");
  limit_directory(site, "p", 500'000);
  EXPECT_THAT(site.refusal(snapshot), testing::HasSubstr("exceed the quota of /p"));
}

TEST(RestoreCases, Interrupted_AtAnyStepBelowAnExceededQuota_IsFinishedByTheNextRun) {
  RestoreSite site({.bricks = 1});
  site.run("mkdir p; for f in p/a p/b; do head -c 700K /dev/urandom >$f; done");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  for (uint64_t steps = 1; steps <= 4; ++steps) {
    limit_directory(site, "p", 100 << 20);
    site.run("rm p/a p/b; for f in p/c p/d; do head -c 800K /dev/urandom >$f; done");
    limit_directory(site, "p", 1 << 20);
    const auto stop = [&](const dht::RestoreProgress& progress) {
      return progress.phase != dht::RestorePhase::kRestoring || progress.done < steps;
    };
    EXPECT_FALSE(site.try_restore(snapshot, {.progress = stop})) << steps;
    site.restore(snapshot);
    EXPECT_EQ(mismatches(manifest_of(site.root), expected), "") << steps;
  }
}

TEST(RestoreCases, Quotas_OfDirectoriesThatAreMadeAnew_AreReportedUntilTheyAreSet) {
  RestoreSite site;
  site.run("mkdir -p removed/inner renamed; seq 9999 | tee removed/f >renamed/f");
  const std::map<std::string, uint64_t> limits{{"/removed", 90'000}, {"/removed/inner", 70'000}};
  for (const auto& [path, bytes] : limits) limit_directory(site, path.substr(1), bytes);
  limit_directory(site, "renamed", 80'000);
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.run("rm -r removed renamed/f; mv renamed other; df .; seq 9999 >other/g; mkdir new");
  limit_directory(site, "new", 60'000);
  site.servers.site().change_map([](dht::VolumeMap& map) {  // as voldmgmt does within a minute
    map.quotas.limits.erase(map.quotas.limits.begin(), map.quotas.limits.begin() + 2);
  });
  const dht::RestoreReport report = site.restore(snapshot);
  EXPECT_EQ(missing_limits(report), limits);
  EXPECT_THAT(report.ended_quotas, testing::ElementsAre("/new"));
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
  EXPECT_EQ(missing_limits(site.restore(snapshot)), limits);
  for (const auto& [path, bytes] : limits) limit_directory(site, path.substr(1), bytes);
  EXPECT_THAT(site.restore(snapshot).missing_quotas, testing::IsEmpty());
}

TEST(RestoreCases, Files_OfALeavingBrick_AreCopiedToAnother) {
  RestoreSite site;
  site.run("mkdir d; cd d; for f in $(seq 20); do echo $f >$f; done");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  const auto volume = site.servers.site().connect();
  const dht::NodePtr dir = volume->lookup(volume->root(), "d", {}).value().node;
  const auto files_on_second_brick = [&] {
    std::vector<Id> ids;
    for (int name = 1; name <= 20; ++name) {
      const dht::NodePtr file = volume->lookup(dir, std::to_string(name), {}).value().node;
      if (file->location().brick == 2) ids.push_back(file->id());
    }
    return ids;
  };
  const std::vector<Id> removed = files_on_second_brick();
  ASSERT_FALSE(removed.empty());
  site.run("rm -r d");
  site.servers.site().change_map([](dht::VolumeMap& map) {
    const dht::Layout old = map.newest_layout();
    map.bricks[1].state = dht::BrickState::kLeaving;
    map.layouts.emplace_back(old.epoch() + 1, old.rule(), std::vector{old.targets()[0]});
    map.task = dht::Task{.id = Id::random(), .kind = dht::TaskKind::kRemoveBrick};
  });
  const wire::SnapshotControlBody revive{
      .step = wire::SnapshotStep::kRevive, .snapshot = snapshot.number, .file = removed[0]};
  const auto revived = volume->components().rpc.call(2, wire::Request(wire::Op::kSnapshotControl, revive), {});
  EXPECT_EQ(revived ? 0 : revived.error().code, ENOENT);
  EXPECT_EQ(site.restore(snapshot).files_revived, 20 - removed.size());
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

}  // namespace
}  // namespace voldfs::test
