#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <random>

#include "brick/base/unique_fd.h"
#include "tests/lib/cluster.h"
#include "tests/lib/eventually.h"
#include "tests/lib/seed.h"
#include "tests/mount/churn.h"
#include "tests/mount/restore_site.h"

// What a diff finds where the bricks' records do not tell all: on a brick that was added, and of files without a name.
namespace voldfs::test {
namespace {

std::string name_of_replicas(const testing::TestParamInfo<Replicas>& info) {
  return info.param == Replicas::kNone ? "plain" : "replicated";
}

class DiffAfterGrowthSlow : public testing::TestWithParam<Replicas> {
 protected:
  // Only new directories use it.
  void add_brick() {
    const dht::BrickEntry added = site_.servers.volume().add_brick();
    site_.servers.site().write_map([&](dht::VolumeMap& map) {
      std::vector<dht::Target> targets = map.newest_layout().targets();
      targets.push_back({added.ordinal, added.id, added.weight});
      map.bricks.push_back(added);
      map.layouts.emplace_back(map.newest_layout().epoch() + 1, map.newest_layout().rule(), std::move(targets));
    });
    site_.servers.volume().start_brick(site_.servers.bricks() - 1);
    site_.servers.site().tell_map();
  }

  void rebalance() {
    site_.servers.site().change_map([](dht::VolumeMap& map) { map.task = dht::Task{.id = Id::random()}; });
    site_.servers.await_rebalance();
  }

  void remove(const voldfs::Snapshot& snapshot) {
    site_.servers.site().remove(snapshot.name);
    const auto is_its_layer = [&](const auto& layer) { return layer.filename() == std::to_string(snapshot.number); };
    ASSERT_TRUE(eventually([&] { return std::ranges::none_of(site_.servers.site().layers(), is_its_layer); }));
  }

  // The lines of a diff are those of the script, in any order.
  void expect_diff(const voldfs::Snapshot& older, const std::string& script) {
    const std::string found = RestoreSite::text_of(site_.diff(older, site_.take()));
    EXPECT_EQ(site_.run(fmt::format("printf %s '{}' | sort", found)), site_.run(fmt::format("({}) | sort", script)));
  }

  void expect_restored(const voldfs::Snapshot& snapshot, const Manifest& expected) {
    site_.restore(snapshot);
    EXPECT_EQ(mismatches(manifest_of(site_.root), expected), "");
  }

  RestoreSite site_{{.bricks = 1, .replicas = GetParam()}};
};

TEST_P(DiffAfterGrowthSlow, NewTrees_WithoutARebalance_AreListedAndRemoved) {
  const Manifest empty = manifest_of(site_.root);
  const auto older = site_.take();
  add_brick();
  site_.run("for a in 1 2 3 4; do for b in 1 2 3 4; do mkdir -p $a/$b/c/d; touch $a/$b/f $a/$b/c/d/f; done; done");
  expect_diff(older, "find * -printf '+ /%p\\n'");
  expect_restored(older, empty);
}

TEST_P(DiffAfterGrowthSlow, Names_ChangedAfterARebalance_AreListedAndRestored) {
  site_.run("mkdir t; cd t; for i in $(seq 12); do mkdir dir$i; echo $i | tee gone$i moved$i same$i >written$i; done");
  const Manifest before = manifest_of(site_.root);
  const auto older = site_.take();
  add_brick();
  rebalance();
  site_.run("cd t; for i in $(seq 12); do rm gone$i; mv moved$i to$i; mv dir$i folder$i; echo $i >new$i; done");
  const auto between = site_.take();
  site_.run("cd t; for i in $(seq 12); do echo more >>written$i; mkdir -p late$i/sub; done");
  const std::string lines =
      "for i in $(seq 12); do echo - /t/gone$i; echo R /t/moved$i /t/to$i; echo R /t/dir$i /t/folder$i; "
      "echo + /t/new$i; echo M /t/written$i; echo + /t/late$i; echo + /t/late$i/sub; done";
  expect_diff(older, lines);
  remove(between);
  expect_diff(older, lines);
  expect_restored(older, before);
}

TEST_P(DiffAfterGrowthSlow, RandomChanges_AroundTheGrowth_AreUndoneByEverySnapshot) {
  std::mt19937_64 random(begin_with_seed());
  std::vector<std::pair<voldfs::Snapshot, Manifest>> kept;
  for (int phase = 0; phase < 6; ++phase) {
    if (phase == 2) add_brick();
    if (phase == 4) rebalance();
    churn(site_.root, random(), 80);
    if (phase != 0 && random() % 2 == 0) continue;
    const auto snapshot = site_.take();
    const Manifest manifest = manifest_of(site_.root);
    churn(site_.root, random(), 40);
    if (phase != 0 && random() % 2 == 0) remove(snapshot);
    else kept.emplace_back(snapshot, manifest);
  }
  for (const auto& [snapshot, manifest] : kept) expect_restored(snapshot, manifest);
}

INSTANTIATE_TEST_SUITE_P(All, DiffAfterGrowthSlow, testing::Values(Replicas::kNone, Replicas::kThree),
                         name_of_replicas);

class DiffWithoutWalkFault : public testing::TestWithParam<Replicas> {
 protected:
  static constexpr int kDirectories = 100;

  // A walk takes the last name first, and a request for each directory.
  void SetUp() override {
    site_.run(fmt::format("mkdir a b c d $(seq -f z%g {}); seq 9 >a/file; sync a/file", kDirectories));
  }

  void expect_diff(const voldfs::Snapshot& older, const voldfs::Snapshot& newer, const std::string& expected) {
    const auto volume = site_.servers.site().connect();
    const RequestCount requests(*volume);
    EXPECT_EQ(RestoreSite::text_of(RestoreSite::or_throw(dht::diff_snapshots(*volume, older, newer))), expected);
    EXPECT_LT(requests.count(), kDirectories) << expected;
  }

  // Afterwards the kernel knows no name of any file.
  void remount_disks() {
    for (const auto server : site_.servers.all()) site_.servers.kill(server);
    for (const auto server : site_.servers.all()) site_.servers.run_unmounted(server, "true");
    site_.servers.restore();
  }

  unique_fd open_file() const { return unique_fd(::open((site_.root / "a/file").c_str(), O_RDWR | O_CLOEXEC)); }
  static void write_to(const unique_fd& file) {
    ASSERT_EQ(::write(file.get(), "new", 3), 3);
    ASSERT_EQ(::fsync(file.get()), 0) << errno;
  }

  RestoreSite site_{{.bricks = 1, .replicas = GetParam()}};
};

TEST_P(DiffWithoutWalkFault, HardLinks_ComeAndGo_AreListed) {
  site_.run("setfattr -n user.a -v 1 a/file; for name in b/removed c/replaced d/last; do ln a/file $name; done");
  std::vector snapshots{site_.take()};
  for (const char* change : {"rm b/removed", "cp -a a/file b/copy; mv b/copy c/replaced", "ln -f a/file c/replaced"}) {
    site_.run(change);
    snapshots.push_back(site_.take());
  }
  remount_disks();
  expect_diff(snapshots[0], snapshots[1], "- /b/removed\n");
  expect_diff(snapshots[1], snapshots[2], "M /c/replaced\n");
  expect_diff(snapshots[2], snapshots[3], "M /c/replaced\n");

  site_.run("rm c/replaced d/last; touch -r a/file b/time; echo x 1<>a/file; touch -r b/time a/file; rm b/time");
  expect_diff(snapshots[3], site_.take(), "M /a/file\n- /c/replaced\n- /d/last\n");
}

TEST_P(DiffWithoutWalkFault, File_StaysOpenAcrossARestart_IsListed) {
  const unique_fd file = open_file();
  auto older = site_.take();
  remount_disks();
  for (int round = 0; round < 2; ++round) {
    write_to(file);
    const auto newer = site_.take();
    expect_diff(std::exchange(older, newer), newer, "M /a/file\n");
  }
}

TEST_P(DiffWithoutWalkFault, RemovedFile_IsStillWritten_CountsOnlyWhileItHadAName) {
  unique_fd file = open_file();
  const auto first = site_.take();
  write_to(file);
  const auto written = site_.take();
  site_.run("rm a/file");
  const auto removed = site_.take();
  write_to(file);
  const auto written_again = site_.take();
  expect_diff(first, written, "M /a/file\n");
  expect_diff(written, removed, "- /a/file\n");
  expect_diff(removed, written_again, "");
  file.reset();
  ASSERT_TRUE(eventually([&] { return std::filesystem::is_empty(site_.servers.disk({}) / ".voldfs/open"); }));
  expect_diff(removed, site_.take(), "");
}

INSTANTIATE_TEST_SUITE_P(All, DiffWithoutWalkFault, testing::Values(Replicas::kNone, Replicas::kThree),
                         name_of_replicas);

}  // namespace
}  // namespace voldfs::test
