#include <fcntl.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <atomic>
#include <future>
#include <random>
#include <set>
#include <thread>

#include "dht/components.h"
#include "dht/rebalance/task_run.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/machine.h"
#include "tests/lib/programs.h"
#include "tests/lib/replica_processes.h"
#include "tests/lib/seed.h"
#include "tests/mount/churn.h"
#include "tests/mount/snapshot_servers.h"

// The hard cases of snapshots, one at a time. snapshot_random_test.cc mixes the ordinary ones.
namespace voldfs::test {
namespace {

class SnapshotCasesFault : public testing::Test {
 protected:
  static constexpr off_t kPiece = 256 << 10, kMebibyte = 1 << 20;

  void start(const SnapshotServers::Options& options) {
    servers_ = std::make_unique<SnapshotServers>(options);
    mount_ = volume().mount("transport=tcp");
  }
  MountedVolume& volume() { return servers_->volume(); }
  SnapshotSite& site() { return servers_->site(); }
  std::filesystem::path past(const std::string& snapshot) const { return mount_ / ".snaps" / snapshot; }
  unique_fd open(const std::string& name) const {
    return unique_fd(::open((mount_ / name).c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0644));
  }
  // 0 or the errno of the write. One that has succeeded must not be lost afterwards.
  int put(const std::string& name, const std::string& data, off_t offset = 0) const {
    const unique_fd file = open(name);
    const ssize_t written = file ? ::pwrite(file.get(), data.data(), data.size(), offset) : -1;
    if (written != std::ssize(data)) return written < 0 ? errno : ENOSPC;
    EXPECT_EQ(fails(::fsync(file.get())), 0) << name << " at " << offset;
    return 0;
  }
  // The bytes, or the errno's name.
  static std::string get(const std::filesystem::path& path, size_t size, off_t offset = 0) {
    std::string data(size, '\0');
    const unique_fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    const ssize_t read = file ? ::pread(file.get(), data.data(), size, offset) : -1;
    return read < 0 ? ::strerrorname_np(errno) : data.substr(0, static_cast<size_t>(read));
  }
  std::string make_file_on(size_t brick) {
    for (int i = 0; !HasFailure(); ++i) {
      std::string name = fmt::format("on{}-{}", brick, i);
      EXPECT_EQ(put(name, "0"), 0);
      if (std::filesystem::exists(volume().brick_path(brick) / name)) return name;
    }
    return {};
  }

  uint32_t take(const std::string& name) {
    copies_[name] = manifest_of(mount_);
    return site().take(name).number;
  }
  void take_amid_churn(const std::string& name) {
    churn(mount_, random_(), 100);
    take(name);
    churn(mount_, random_(), 100);
  }
  void expect_exact(const std::string& name) { EXPECT_EQ(mismatches(site().read(name), copies_.at(name)), "") << name; }
  void expect_all_exact() {
    for (const auto& [name, copy] : copies_) expect_exact(name);
  }
  void expect_broken(const std::string& name, const std::string& file) {
    const auto is_told = [&] {
      const SnapshotList list = site().list();
      return list.find(name) != nullptr && list.is_broken(list.find(name)->number);
    };
    EXPECT_EQ(get(FreshMount(volume()).snapshot(name) / file, 1), "EIO") << name;
    EXPECT_TRUE(eventually(is_told)) << name << " in " << site().list().to_json();
  }
  void delete_all() {
    for (const voldfs::Snapshot& snapshot : site().list().snapshots) site().remove(snapshot.name);
    EXPECT_TRUE(eventually([&] { return site().layers().empty(); })) << volume().brick_status(0)["snapshots"];
  }

  std::mt19937_64 random_{begin_with_seed()};
  std::unique_ptr<SnapshotServers> servers_;
  std::filesystem::path mount_;
  std::map<std::string, Manifest> copies_;  // by snapshot
};
using SnapshotCasesFaultSlow = SnapshotCasesFault;

TEST_F(SnapshotCasesFaultSlow, Counter_WrittenToTwoSetsInTurn_NeverHasTheSecondAhead) {
  start({.replicas = Replicas::kThree});
  const std::array names{make_file_on(0), make_file_on(1)};
  std::atomic<int> written = 0;
  const std::jthread writer([&](const std::stop_token& stop) {
    for (const std::array files{open(names[0]), open(names[1])}; !stop.stop_requested(); ++written) {
      const std::string text = std::to_string(written + 1);
      for (const unique_fd& file : files)
        ASSERT_EQ(::pwrite(file.get(), text.data(), text.size(), 0), std::ssize(text)) << errno;
    }
  });
  for (int i = 0; i < 20 && !HasFailure(); ++i) {
    ASSERT_TRUE(eventually([&written, goal = written + 50] { return written >= goal; }));
    const int before = written;
    const std::string name = site().take(fmt::format("s{}", i)).name;
    const int after = written;
    const int first = std::stoi(get(past(name) / names[0], 20)), second = std::stoi(get(past(name) / names[1], 20));
    EXPECT_THAT(first - second, testing::AnyOf(0, 1));
    EXPECT_GE(second, before);
    EXPECT_LE(first, after + 1);
  }
}

// Moves the three files and the directory of one owner between six places, of which the last two are free.
void storm_of_renames(const std::stop_token& stop, std::vector<std::string> places, uint64_t seed,
                      std::atomic<int>& done) {
  for (std::mt19937_64 random(seed); !stop.stop_requested(); ++done) {
    const size_t from = random() % 4, to = random() % places.size();
    const unsigned flags = to < 4 ? RENAME_EXCHANGE : 0;
    ASSERT_EQ(fails(::renameat2(AT_FDCWD, places[from].c_str(), AT_FDCWD, places[to].c_str(), flags)), 0);
    std::swap(places[from], places[to]);
  }
}

TEST_F(SnapshotCasesFault, RenamesAndExchanges_AreCutBySnapshots_EachFileShowsOnce) {
  start({.bricks = 3});
  const std::array mounts{mount_, volume().mount("transport=tcp")};
  const auto rounds = static_cast<int>(environment("VOLDFS_ROUNDS", 12));
  std::multiset<std::string> contents;
  std::atomic<int> renames = 0;
  std::vector<std::jthread> storms;
  for (size_t owner = 0; owner < 4; ++owner) {
    std::vector<std::string> places;
    for (int i = 0; i < 6; ++i) {
      const std::filesystem::path place = fmt::format("{}/d{}/n{}", owner, i % 3, i),
                                  file = i == 0 ? place / "below" : place;
      places.push_back(mounts[owner % 2] / place);
      if (i >= 4) continue;
      std::filesystem::create_directories(mount_ / file.parent_path());
      ASSERT_EQ(put(file, *contents.insert(file)), 0);
    }
    storms.emplace_back(storm_of_renames, places, random_(), std::ref(renames));
  }
  for (int i = 0; i < rounds && !HasFailure(); ++i) {
    EXPECT_TRUE(eventually([&renames, goal = renames + 10] { return renames >= goal; }));
    site().take(fmt::format("s{}", i));
  }
  storms.clear();
  for (const voldfs::Snapshot& snapshot : site().list().snapshots) {
    std::multiset<std::string> found;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(past(snapshot.name)))
      if (!entry.is_directory()) found.insert(get(entry, 100));
    EXPECT_EQ(found, contents) << snapshot.name;
  }
}

TEST_F(SnapshotCasesFaultSlow, EveryReplica_IsReplacedInTurn_SnapshotsStay) {
  start({.bricks = 1, .replicas = Replicas::kThree});
  for (const auto server : servers_->all()) {
    take_amid_churn(fmt::format("before{}", server.replica));
    servers_->replace_disk(server);
    take_amid_churn(fmt::format("without{}", server.replica));
    servers_->restore();
  }
  expect_all_exact();
  servers_->stop(servers_->primary(0));
  expect_all_exact();
  servers_->restore();
  delete_all();
}

// The handles by which renamed files are found mean nothing on another disk.
TEST_F(SnapshotCasesFaultSlow, PlainBricks_GetReplicas_RenamedFilesStayInTheSnapshot) {
  start({});
  churn(mount_, random_(), 200);
  for (int i = 0; i < 8; ++i) ASSERT_EQ(put(fmt::format("old{}", i), std::to_string(i)), 0);
  take("plain");
  for (int i = 0; i < 8; ++i)
    std::filesystem::rename(mount_ / fmt::format("old{}", i), mount_ / fmt::format("new{}", i));
  churn(mount_, random_(), 100);
  volume().unmount(0);
  const auto founders = servers_->all();
  for (const auto server : founders) servers_->stop(server);
  site().write_map([&](dht::VolumeMap& map) { volume().replicate(map, Replicas::kThree); });
  servers_->restore();
  expect_all_exact();

  for (const auto server : founders) servers_->replace_disk(server);
  mount_ = volume().mount("transport=tcp");
  expect_all_exact();
  servers_->restore();
  take_amid_churn("replicated");
  expect_all_exact();
}

TEST_F(SnapshotCasesFaultSlow, Rebalance_AndRemovalOfEverything_SnapshotsStay) {
  start({});
  take_amid_churn("before");
  servers_->grow();
  take_amid_churn("during");
  servers_->await_rebalance();
  take("after");
  servers_->run(fmt::format("rm -r {}/*", mount_.string()));
  expect_all_exact();
  delete_all();
}

TEST_F(SnapshotCasesFault, Rebalance_WhoseLastReportAFormerMoverReplaces_EndsAgain) {
  start({});
  servers_->grow();
  servers_->await_rebalance();
  const auto client = site().connect();
  dht::Components& parts = client->components();
  const std::atomic<bool> stop{false};
  dht::Coordinator former(parts.topology, parts.rpc, 1, stop);
  dht::TaskRun run(parts, former, stop);
  run.progress.task = run.task.id;
  ASSERT_TRUE(former.recover().and_then([&] { return run.report(dht::TaskRun::Store::kNo); }));
  servers_->await_rebalance();
}

TEST_F(SnapshotCasesFault, Layer_IsRemoved_ItsSnapshotAndEarlierOnesAreBroken) {
  start({});
  const std::string file = make_file_on(1);
  take("earlier");
  const uint32_t number = take("hit");
  ASSERT_EQ(put(file, "1"), 0);
  take("later");
  servers_->stop({1});
  servers_->run_at({1}, fmt::format("rm -r $d/.voldfs/past/{}", number));
  servers_->restore();
  ASSERT_EQ(put(file, "2"), 0);
  expect_broken("hit", file);
  expect_broken("earlier", file);
  expect_exact("later");
  delete_all();
}

TEST_F(SnapshotCasesFault, NewestLayer_IsRemovedUnderItsBrick_WritesGoOnAndItIsBroken) {
  start({.bricks = 1});
  ASSERT_EQ(put("file", "0"), 0);
  servers_->run_at({}, fmt::format("rm -r $d/.voldfs/past/{}", take("hit")));
  ASSERT_EQ(put("file", "1"), 0);
  expect_broken("hit", "file");
  take_amid_churn("later");
  expect_exact("later");
  delete_all();
}

TEST_F(SnapshotCasesFaultSlow, PlainBrick_LosesItsDisk_SnapshotsAreBrokenAndNewOnesWork) {
  start({});
  for (const auto server : servers_->all()) {
    const std::string file = make_file_on(server.brick), hit = "hit-" + file, later = "later-" + file;
    take(hit);
    servers_->replace_disk(server);
    servers_->run_at(server, fmt::format("voldctl brick init --path $d --map {} --brick {}",
                                         volume().map_file().string(), site().map().bricks[server.brick].id.uuid()));
    servers_->restore();
    expect_broken(hit, file);
    mount_ = volume().mount("transport=tcp");
    take(later);
    ASSERT_EQ(put(file, "again"), 0);
    expect_exact(later);
  }
  delete_all();
}

// btrfs answers with EIO for a block whose checksum is wrong.
constexpr const char* kSpoilMarkedBlock = R"(places=$(grep -obUaF '<spoil>' $d.img | cut -d: -f1); test -n "$places"
    for at in $places; do printf '?' | dd of=$d.img bs=1 seek=$at conv=notrunc; done)";

TEST_F(SnapshotCasesFaultSlow, OldData_IsUnreadable_TheWriteGoesOnAndThePieceIsLost) {
  start({.bricks = 1, .file_system = "btrfs", .disk_mib = 256});
  ASSERT_EQ(put("file", std::string(3 * kPiece, 'o').replace(kPiece, 7, "<spoil>")), 0);
  take("old");
  servers_->stop({});
  servers_->run_unmounted({}, kSpoilMarkedBlock);
  servers_->restore();
  ASSERT_EQ(put("file", std::string(3 * kPiece, 'n')), 0);
  const FreshMount fresh(volume());
  EXPECT_EQ(get(fresh.path() / "file", 3, kPiece), "nnn");
  EXPECT_EQ(get(fresh.snapshot("old") / "file", 3, kPiece), "EIO");
  for (const off_t offset : {off_t{0}, 2 * kPiece}) EXPECT_EQ(get(fresh.snapshot("old") / "file", 3, offset), "ooo");
  delete_all();
}

TEST_F(SnapshotCasesFaultSlow, OldData_IsUnreadableOnASecondary_ItGetsThePieceFromAnother) {
  start({.bricks = 1, .replicas = Replicas::kArbiter, .file_system = "btrfs", .disk_mib = 256});
  ReplicaProcesses& set = volume().replicas(0);
  set.expect_damage();
  ASSERT_EQ(put("file", std::string(3 * kPiece, 'o').replace(kPiece, 7, "<spoil>")), 0);
  take("old");
  const SnapshotServers::Server spoilt{0, set.secondary()};
  servers_->stop(spoilt);
  servers_->run_unmounted(spoilt, kSpoilMarkedBlock);
  servers_->restore();
  ASSERT_EQ(put("file", std::string(3 * kPiece, 'n')), 0);
  // The secondary has cloned the unreadable block into the chunk, where a verification finds it.
  ASSERT_TRUE(set.await_idle() && set.await_swept()) << set.describe();
  ASSERT_EQ(set.command(set.primary(), {{"command", "verify"}}).value("error", ""), "");
  ASSERT_TRUE(set.await_swept() && set.await_settled()) << set.describe();
  EXPECT_THAT(volume().logs(), testing::Not(testing::ContainsRegex("update_(failed|refused)")));
  servers_->stop(servers_->primary(0));
  expect_all_exact();
}

TEST(SnapshotOfPassthrough, File_IsStillHandedOut_RefusesTheSnapshotByName) {
  if (!kernel_has_passthrough()) GTEST_SKIP() << "no FUSE passthrough in this kernel";
  MountedVolume volume(1);
  const std::filesystem::path mount = volume.mount(), path = mount / "handed-out";
  unique_fd file(::open(path.c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0644));
  ASSERT_EQ(::pwrite(file.get(), "old", 3, 0), 3);
  ASSERT_EQ(volume.requests(0, "write"), 0U);
  const SnapshotSite site(volume);
  const auto refused = dht::take_snapshot(*site.connect(), {.name = "refused", .retry_timeout_ms = 300});
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error(), testing::HasSubstr("handed-out"));
  EXPECT_TRUE(site.list().snapshots.empty());

  file.reset();
  ASSERT_TRUE(eventually([&] { return volume.brick_status(0)["descriptors"]["pinned"] == 0; }));
  site.take("taken");
  ASSERT_EQ(write_file(path, 3), 0);
  EXPECT_EQ(read_text(mount / ".snaps/taken/handed-out"), "old");
}

TEST_F(SnapshotCasesFaultSlow, Quota_FilesAreKept_CountsNoneOfThem) {
  start({});
  site().change_map([](dht::VolumeMap& map) {
    map.quotas = {
        .enabled = true, .generation = 1, .limits = {{kWholeVolume, kRootId, {20 * kMebibyte}}}, .nests = true};
  });
  const auto expect_used = [&](uintmax_t mib) {
    std::filesystem::space_info space{};
    EXPECT_TRUE(eventually([&] {
      space = std::filesystem::space(mount_);
      return space.capacity == 20 * kMebibyte && (space.capacity - space.free) / kMebibyte == mib;
    })) << space.free
        << " of " << space.capacity << " are free; used should be MiB: " << mib;
  };
  for (const char* name : {"removed", "replaced", "cut", "overwritten"})
    ASSERT_EQ(put(name, std::string(4 * kMebibyte, 'o')), 0);
  expect_used(16);
  take("full");
  ASSERT_EQ(put("overwritten", std::string(4 * kMebibyte, 'n')), 0);
  std::filesystem::remove(mount_ / "removed");
  std::filesystem::resize_file(mount_ / "cut", 0);
  std::filesystem::rename(mount_ / "cut", mount_ / "replaced");
  expect_used(4);
  site().change_map([](dht::VolumeMap& map) { ++map.quotas.generation; });
  EXPECT_EQ(put("new", std::string(12 * kMebibyte, 'n')), 0);
  expect_used(16);
  expect_all_exact();
  delete_all();
  EXPECT_EQ(put("last", std::string(kMebibyte, 'n')), 0);
  expect_used(17);
}

TEST_F(SnapshotCasesFault, ShortPunch_CrossesTheBorderOfASpan_KeepsBothSides) {
  constexpr off_t kBorder = 16 * kMebibyte;
  start({.bricks = 1});
  ASSERT_EQ(put("file", "abcd", kBorder - 2), 0);
  take("old");
  EXPECT_EQ(fails(::fallocate(open("file").get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, kBorder - 1, 2)), 0);
  expect_all_exact();
}

TEST_F(SnapshotCasesFaultSlow, LongTruncation_MeetsAFailoverAndASnapshot_KeepsTheDataAndNoHole) {
  constexpr off_t kDataMib = 160, kFar = off_t{100} << 30;
  start({.bricks = 1, .replicas = Replicas::kArbiter});
  for (off_t i = 0; i < kDataMib; i += 4)
    ASSERT_EQ(put("image", std::string(4 * kMebibyte, static_cast<char>(1 + i)), i * kMebibyte + (i < 100 ? 0 : kFar)),
              0);
  take("whole");
  const auto primary = servers_->primary(0);
  const auto free_mib = [&] {
    return static_cast<off_t>(std::filesystem::space(servers_->disk(primary)).free) / kMebibyte;
  };
  const off_t before = free_mib();
  auto cut = std::async(std::launch::async, [&] { return fails(::truncate((mount_ / "image").c_str(), 1'000)); });
  EXPECT_TRUE(eventually([&] { return before - free_mib() > 20; }));
  servers_->kill(primary);
  servers_->primary(0);
  site().take("amid");
  servers_->restore();
  EXPECT_EQ(cut.get(), 0);
  EXPECT_EQ(std::filesystem::file_size(mount_ / "image"), 1'000U);
  expect_all_exact();
  EXPECT_THAT(site().read("amid"), testing::AnyOf(copies_.at("whole"), manifest_of(mount_)));
  site().remove("amid");
  EXPECT_TRUE(eventually([&] { return before - free_mib() < 40; })) << before - free_mib();
}

class SnapshotDisksFaultSlow : public SnapshotCasesFault,
                               public testing::WithParamInterface<std::tuple<const char*, Replicas>> {
 protected:
  void SetUp() override { start({1, std::get<1>(GetParam()), std::get<0>(GetParam()), 320}); }
  off_t free_bytes() { return static_cast<off_t>(std::filesystem::space(volume().brick_path(0)).available); }
  // As another program would.
  void take_all_blocks_and_inodes() {
    for (const auto server : servers_->all()) {
      servers_->run_at(server, R"(mkdir $d/.voldfs/filler; cd $d/.voldfs/filler; touch blocks
          test $(stat -f -c %T .) != ext2/ext3 ||
            seq $(stat -f -c %d .) | xargs touch || test $(stat -f -c %d .) = 0
          for attempt in 1 2 3; do
            sync -f .
            for size in 16M 1M 64K 4K; do while fallocate -o $(stat -c %s blocks) -l $size blocks; do :; done; done
          done
          seq -f more%g 1000 | xargs touch || :)");
    }
  }
  void give_them_back() {
    for (const auto server : servers_->all()) servers_->run_at(server, "rm -r $d/.voldfs/filler; sync -f $d");
  }
};

TEST_P(SnapshotDisksFaultSlow, Overwrites_FillTheDisk_AreRefusedUntilTheSnapshotGoes) {
  const off_t pieces = free_bytes() * 6 / 10 / kPiece;
  ASSERT_EQ(write_file(mount_ / "image", static_cast<size_t>(pieces * kPiece)), 0);
  take("old");
  off_t done = 0;
  int error = 0;
  // A brick without replicas needs no space for the part of a chunk that stays shared.
  const bool clones = volume().file_system() != "ext4";
  const std::string data = "new" + std::string(clones && !volume().is_replicated() ? kPiece - 3 : 0, 'x');
  while (done < pieces && (error = put("image", data, done * kPiece)) == 0) ++done;
  ASSERT_EQ(error, ENOSPC);
  // xfs also sets aside 128 KiB around each overwritten block that was shared.
  EXPECT_GT(done, pieces / (volume().file_system() == "xfs" && volume().is_replicated() ? 6 : 4));
  EXPECT_EQ(fails(::truncate((mount_ / "image").c_str(), 0)), ENOSPC);
  const FreshMount fresh(volume());
  for (off_t i = 0; i <= done; ++i)
    ASSERT_EQ(get(fresh.path() / "image", 3, i * kPiece), i < done ? "new" : "xxx") << i;
  expect_all_exact();

  delete_all();
  for (const auto server : servers_->all()) servers_->run_at(server, "sync -f $d");
  // btrfs frees the old blocks only when the file uses no part of their extent.
  if (volume().file_system() != "btrfs" || volume().is_replicated()) {
    EXPECT_TRUE(eventually([&] { return free_bytes() > done * kPiece * 9 / 10; })) << free_bytes();
  }
  EXPECT_TRUE(eventually([&] { return put("image", "new", done * kPiece) == 0; }));
}

TEST_P(SnapshotDisksFaultSlow, Delete_WithNoBlockOrInodeFree_FreesTheRoomAndKeepsTheOthers) {
  take_amid_churn("oldest");
  ASSERT_EQ(write_file(mount_ / "large", 40 * kMebibyte), 0);
  take("middle");
  std::filesystem::remove(mount_ / "large");
  take_amid_churn("newest");
  const Manifest live = manifest_of(mount_);
  take_all_blocks_and_inodes();

  site().remove("middle");
  copies_.erase("middle");
  EXPECT_TRUE(eventually([&] {
    ::syncfs(unique_fd(::open(volume().brick_path(0).c_str(), O_RDONLY | O_CLOEXEC)).get());
    return free_bytes() > 30 * kMebibyte;
  })) << volume().brick_status(0)["snapshots"];
  expect_all_exact();
  delete_all();
  EXPECT_EQ(mismatches(manifest_of(FreshMount(volume()).path()), live), "");
  give_them_back();
}

TEST_P(SnapshotDisksFaultSlow, Changes_WithNoBlockOrInodeFree_AreRefusedOrKept) {
  for (const char* name : {"written", "removed", "renamed", "owned"}) ASSERT_EQ(put(name, std::string(kPiece, 'o')), 0);
  const uint32_t number = take("old");
  take_all_blocks_and_inodes();
  const std::map<std::string, int> errors{
      {"written", put("written", "new")},
      {"removed", fails(::unlink((mount_ / "removed").c_str()))},
      {"renamed", fails(::rename((mount_ / "renamed").c_str(), (mount_ / "other").c_str()))},
      {"owned", fails(::chown((mount_ / "owned").c_str(), 7, 7))}};
  give_them_back();
  Manifest live = manifest_of(FreshMount(volume()).path());
  for (const auto& [name, error] : errors)
    EXPECT_EQ(error, live[name] == copies_.at("old").at(name) ? ENOSPC : 0) << name;
  if (site().list().is_broken(number)) expect_broken("old", "written");
  else expect_all_exact();
  delete_all();
}

TEST_P(SnapshotDisksFaultSlow, Attributes_TakeAllTheRoomOfAnInode_OutliveAPowerCut) {
  unique_fd file = open("file");
  std::vector<std::string> names;
  for (size_t size = 60'000; size > 0; size /= 2) {
    const std::string name = fmt::format("user.{}", size), value(size, 'v');
    if (::fsetxattr(file.get(), name.c_str(), value.data(), size, 0) == 0) names.push_back(name);
  }
  ASSERT_FALSE(names.empty());
  take("old");
  for (const std::string& name : names) EXPECT_EQ(fails(::fremovexattr(file.get(), name.c_str())), 0) << name;
  EXPECT_EQ(fails(::fsync(file.get())), 0);
  file.reset();
  servers_->cut_power(servers_->all());
  servers_->restore();
  expect_all_exact();
}

INSTANTIATE_TEST_SUITE_P(All, SnapshotDisksFaultSlow,
                         testing::Combine(testing::Values("ext4", "xfs", "btrfs"),
                                          testing::Values(Replicas::kNone, Replicas::kArbiter)),
                         [](const auto& each) {
                           return fmt::format("{}_{}", std::get<0>(each.param),
                                              std::get<1>(each.param) == Replicas::kNone ? "plain" : "arbiter");
                         });

}  // namespace
}  // namespace voldfs::test
