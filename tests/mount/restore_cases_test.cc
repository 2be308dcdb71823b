#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <random>
#include <thread>

#include "brick/base/unique_fd.h"
#include "tests/lib/cluster.h"
#include "tests/lib/seed.h"
#include "tests/mount/restore_site.h"

namespace voldfs::test {
namespace {

TEST(RestoreCases, Diff_OfFewChanges_ListsThemWithoutAWalk) {
  constexpr int kUnchanged = 200;
  RestoreSite site;
  site.run(
      fmt::format("mkdir -p a/b/c old gone; for f in a/b/c/log old/f gone/f saved same; do echo 1 >$f; done; "
                  "mkdir $(seq -f z%g {})",
                  kUnchanged));
  const auto older = site.take();
  site.run(
      "echo 2 >>a/b/c/log; mv old new; rm -r gone; echo 2 >t; mv t saved; touch added; chmod +x same; chmod -x same");
  const auto newer = site.take();
  const auto volume = site.servers.site().connect();
  const RequestCount requests(*volume);
  EXPECT_EQ(RestoreSite::text_of(RestoreSite::or_throw(dht::diff_snapshots(*volume, older, newer))),
            "M /a/b/c/log\n+ /added\n- /gone\n- /gone/f\nR /old /new\nM /saved\n");
  EXPECT_LT(requests.count(), kUnchanged);
  EXPECT_TRUE(site.diff(older, older).empty());
  const auto backwards = std::pair(newer, older);
  EXPECT_FALSE(dht::diff_snapshots(*volume, backwards.first, backwards.second));
}

TEST(RestoreCases, EveryKindOfObject_ChangedRemovedOrMovedAway_ComesBackExactly) {
  RestoreSite site;
  site.run(
      "mkdir -p d/sub; cd d; seq 9999 >f; ln f sub/link; ln -s f sym; mkfifo fifo; mknod dev c 300 70000; "
      "chown -h 5:6 f sym sub; chmod 6755 f sub; setcap cap_net_raw=p f; setfacl -m u:7:rw f fifo; "
      "setfacl -d -m g:8:rx . sub; setfattr -h -n trusted.a -v 1 sym; truncate -s 3M thin; "
      "dd if=f of=thin bs=4k seek=100 conv=notrunc; setfacl -d -m u:9:r ..; sync thin");
  const std::string look =
      "all=$(find d | sort); stat -c '%N %f %u %g %h %t %T %y' $all; getfattr -hd -m - $all; cksum d/f d/thin; "
      "echo $(($(stat -c %b d/thin) / 64))";
  const std::string expected = site.run(look);
  const auto snapshot = site.take();
  for (const char* harm : {"cp -p d/f t; echo x | dd of=d/f conv=notrunc; touch -r t d/f; setcap cap_net_raw=p d/f",
                           "chown -hR 1:1 d; setfacl -Rb d; dd if=/dev/urandom of=d/thin bs=1M count=2 conv=notrunc",
                           "echo more >>d/f; truncate -s 5 d/thin; rm -r d", "mv d away"}) {
    site.run(harm);
    site.restore(snapshot, "/d");
    EXPECT_EQ(site.run(look), expected) << harm;
  }
}

TEST(RestoreCases, RemovedTree_OnADiskOverHalfFull_ComesBackWithoutACopy) {
  RestoreSite site({.bricks = 1, .disk_mib = 64});
  site.run("mkdir -p d/e; for i in 1 2 3 4; do head -c 9M /dev/urandom >d/e/$i; done; ln d/e/1 d/link");
  const Manifest full = manifest_of(site.root);
  const std::string inodes = site.run("stat -c %i d/e/*");
  const unique_fd held(::open((site.root / "d/e/2").c_str(), O_PATH | O_CLOEXEC));
  const auto snapshot = site.take();
  site.run("rm -rf d");
  const Manifest empty = manifest_of(site.root);
  for (int round = 0; round < 2; ++round) {
    const dht::RestoreReport report = site.restore(snapshot);
    EXPECT_EQ(report.files_revived, 4U);
    EXPECT_EQ(report.copied_bytes, 0U);
    EXPECT_EQ(mismatches(manifest_of(site.root), full), "");
    EXPECT_EQ(site.run("stat -c %i d/e/*"), inodes);
    site.undo(report);
    EXPECT_EQ(mismatches(manifest_of(site.root), empty), "");
  }
  site.restore(snapshot, "d");
  site.run("echo x | dd of=d/e/2 conv=notrunc; mv d away");
  EXPECT_EQ(mismatches(site.servers.site().read(snapshot.name), full), "");
  EXPECT_THAT(site.refusal(snapshot, "d"), testing::HasSubstr("MiB on the volume"));
}

TEST(RestoreCases, RevivedFile_ThatTheMountStillKnows_ShowsItsRestoredXattrs) {
  RestoreSite site({.bricks = 1});
  const std::string other = site.servers.volume().mount("transport=tcp");
  site.run("cd " + other + "; touch f; setfattr -n user.a -v old f");
  const auto snapshot = site.take();
  site.run("setfattr -x user.a " + other + "/f");
  site.servers.volume().unmount(1);
  const unique_fd held(::open((site.root / "f").c_str(), O_PATH | O_CLOEXEC));
  site.run("rm f");
  EXPECT_EQ(site.restore(snapshot).files_revived, 1U);
  EXPECT_EQ(site.run("getfattr --only-values -n user.a f"), "old");
}

TEST(RestoreCases, Path_WithHardLinksToTheOutside_LeavesTheOutsideAlone) {
  RestoreSite site;
  site.run("mkdir in out; for f in written removed moved; do echo old >in/$f; done; ln in/written in/removed out");
  const auto snapshot = site.take();
  site.run("echo new >in/written; rm in/removed; mv in/moved out");
  const Manifest before = manifest_of(site.root);
  const dht::RestoreReport report = site.restore(snapshot, "/in/");
  EXPECT_EQ(site.run("cat in/* out/written; stat -c %h in/moved in/removed in/written"),
            "old\nold\nold\nnew\n1\n2\n1\n");
  site.undo(report, "/in");
  EXPECT_EQ(mismatches(manifest_of(site.root), before), "");
}

TEST(RestoreCases, Directories_TurnedInsideOut_AreTurnedBack) {
  RestoreSite site;
  site.run("mkdir -p a/b/c; echo 1 >a/f; echo 2 >a/b/f; echo 3 >a/b/c/f");
  for (const char* path : {"/", "/a"}) {
    const Manifest expected = manifest_of(site.root / "a");
    const auto snapshot = site.take();
    site.run("mv a/b/c t; mv a/b t/b; mv a t/b/c; mv t a");
    EXPECT_EQ(site.restore(snapshot, path).copied_bytes, 0U);
    EXPECT_EQ(mismatches(manifest_of(site.root / "a"), expected), "");
  }
}

TEST(RestoreCases, Restore_ThatCannotBeDone_ChangesNothing) {
  RestoreSite site({.bricks = 1, .disk_mib = 64});
  site.run("mkdir d; echo 1 | tee d/f busy >idle; head -c 19M /dev/urandom >large");
  const auto snapshot = site.take();
  site.run("rm -r d; echo 2 >>busy; : >large; fallocate -l 19M ballast");
  const unique_fd idle(::open((site.root / "idle").c_str(), O_WRONLY | O_CLOEXEC));
  const unique_fd busy(::open((site.root / "busy").c_str(), O_WRONLY | O_CLOEXEC));
  for (const auto& [path, cause] : std::map<std::string, std::string>{{"", "is empty"},
                                                                      {"/d/../busy", "must not contain the component"},
                                                                      {"/nowhere", "Neither"},
                                                                      {"/d/f", "currently has no directory /d."},
                                                                      {"/large", " MiB on brick"},
                                                                      {"/busy", "/busy is open for writing"}})
    EXPECT_THAT(site.refusal(snapshot, path), testing::HasSubstr(cause));
  EXPECT_EQ(site.restore(snapshot, "/d").names_restored, 2U);
  site.run("rm busy; mv idle moved");
  EXPECT_THAT(site.refusal(snapshot, "/busy"), testing::HasSubstr("deleted file /busy is open"));
  EXPECT_EQ(site.restore(snapshot, "/idle").copied_bytes, 2U);
  site.servers.site().remove(snapshot.name);
  EXPECT_THAT(site.refusal(snapshot), testing::HasSubstr("has been deleted"));
}

TEST(RestoreCases, File_ThatIsWrittenAfterTheRestoreHasBegun_IsLeftAlone) {
  RestoreSite site({.bricks = 1});
  site.run("echo 1 >old");
  const auto snapshot = site.take();
  for (const std::string name : {"old", "new"}) {
    site.run("echo 2 >" + name);
    const auto write_once = [&, is_done = false](const dht::RestoreProgress&) mutable {
      if (!std::exchange(is_done, true)) site.run("echo late >>" + name);
      return true;
    };
    const auto result = site.try_restore(snapshot, {.progress = write_once});
    ASSERT_FALSE(result);
    EXPECT_THAT(result.error(), testing::HasSubstr("/" + name + ": it was changed during the restore"));
    EXPECT_EQ(site.run("cat " + name), "2\nlate\n");
  }
}

TEST(RestoreCases, Files_ThatMoversHaveTakenOverTcp_ComeBack) {
  RestoreSite site;
  site.run("for f in $(seq 50); do echo $f >$f; done");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.servers.site().change_map([](dht::VolumeMap& map) {
    for (dht::BrickEntry& brick : map.bricks) brick.unix_socket.clear();
  });
  site.servers.grow();
  site.servers.await_rebalance();
  EXPECT_NE(site.run("cat " + site.servers.disk({.brick = 2}).string() + "/*"), "");
  site.run("rm *");
  site.restore(snapshot);
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

TEST(RestoreCasesSlow, RemovedTree_OfMoreFilesThanAPageHas_ComesBack) {
  RestoreSite site({.bricks = 1});
  site.run("mkdir d; cd d; seq -f %0100g 17000 | xargs touch");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.run("find d -type f -delete");
  EXPECT_EQ(site.restore(snapshot).files_revived, 17'000U);
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

// The primary is killed beside the restore, so that a request is under way, or a file is being rewritten.
TEST(RestoreCasesFault, Restore_WhosePrimaryIsKilled_GoesOn) {
  RestoreSite site({.bricks = 1, .replicas = Replicas::kThree});
  site.run("mkdir kept gone; for f in $(seq 40); do seq 9999 >kept/$f; echo $f >gone/$f; done");
  const Manifest expected = manifest_of(site.root);
  const auto snapshot = site.take();
  site.run("rm -r gone; for f in $(seq 40); do echo x >kept/$f; touch new$f; done");
  const uint64_t step = std::mt19937_64(begin_with_seed())() % 100;
  const SnapshotServers::Server primary = site.servers.primary(0);
  std::jthread killer;
  const auto kill_once = [&](const dht::RestoreProgress& now) {
    if (now.phase == dht::RestorePhase::kRestoring && now.done >= step && !killer.joinable())
      killer = std::jthread([&] { site.servers.kill(primary); });
    return true;
  };
  const auto result = site.try_restore(snapshot, {.progress = kill_once});
  ASSERT_TRUE(result) << result.error();
  ASSERT_TRUE(killer.joinable());
  killer.join();
  EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
}

TEST(RestoreCasesFaultSlow, Restore_WhoseClientDiesAtAnyRequest_CanBeRunAgain) {
  RestoreSite site;
  site.run("mkdir a b gone; for f in a/f b/g gone/h; do seq 999 >$f; done; ln gone/h gone/i");
  const Manifest expected = manifest_of(site.root);
  bool has_died = true;
  for (int requests = 1; has_died && !HasFailure(); requests += 3) {
    SCOPED_TRACE(requests);
    const auto snapshot = site.take();
    site.run("echo x >a/f; mv a t; mv b a; mv t b; rm -r gone; touch new");
    auto volume = site.servers.site().connect();
    const auto doom = [&, is_doomed = false](const dht::RestoreProgress& progress) mutable {
      if (progress.phase == dht::RestorePhase::kRestoring && !std::exchange(is_doomed, true))
        die_after(*volume, requests);
      return true;
    };
    has_died = !dht::restore_snapshot(*volume, snapshot, {.undo_name = site.next_name(), .progress = doom});
    volume.reset();
    site.restore(snapshot);
    EXPECT_EQ(mismatches(manifest_of(site.root), expected), "");
  }
}

}  // namespace
}  // namespace voldfs::test
