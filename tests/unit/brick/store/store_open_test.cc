#include <fcntl.h>
#include <gmock/gmock.h>
#include <poll.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <future>
#include <nlohmann/json.hpp>
#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/store.h"
#include "tests/lib/failing_call.h"
#include "tests/unit/brick/store/loop_disk.h"
#include "tests/unit/brick/store/scratch_directory.h"

namespace voldfs::store {
namespace {

using ::testing::HasSubstr;

class StoreOpen : public ::testing::Test {
 protected:
  StoreOpen() {
    options_.path = make_directory("brick");
    options_.map_file = write_map("map.json", volume_, brick_, 1);
    options_.min_free_percent = 0;
  }
  std::string make_directory(const std::string& name) {
    EXPECT_EQ(0, ::mkdir((scratch_ / name).c_str(), 0755));
    return scratch_ / name;
  }
  std::string write_map(const std::string& name, const Id& volume, const Id& brick, int version) {
    const std::string path = scratch_ / name;
    std::ofstream(path) << map_text(volume, brick, version);
    std::ofstream(path + ".secret") << std::string(64, 'a') << "\n";
    return path;
  }
  std::string map_text(const Id& volume, const Id& brick, int version) {
    return R"({"format": 1, "volume": {"id": ")" + volume.uuid() + R"(", "name": "test"}, "incarnation": ")" +
           incarnation_.uuid() + R"(", "version": )" + std::to_string(version) +
           R"(, "root_home": 1, "bricks": [{"id": ")" + brick.uuid() + R"(", "ordinal": 1, "path": ")" +
           (scratch_ / "brick") + R"("}, {"id": ")" + Id{}.uuid() + R"(", "ordinal": 2, "path": "/nowhere"}]})";
  }
  std::string refusal(const StoreOptions& options) {
    auto store = Store::open(options);
    return store ? "opened" : store.error();
  }

  ScratchDirectory scratch_;
  const Id volume_ = Id::random(), brick_ = Id::random(), incarnation_ = Id::random();
  StoreOptions options_;
};

TEST_F(StoreOpen, NotABrick_SaysHowToMakeOne) { EXPECT_THAT(refusal(options_), HasSubstr("voldctl brick init")); }

TEST_F(StoreOpen, NoSuchDirectory_SaysSo) {
  options_.path = scratch_ / "none";
  options_.init = true;
  EXPECT_THAT(refusal(options_), HasSubstr("No such file or directory"));
}

TEST_F(StoreOpen, FileSystemLacksACall_NoBrickIsMade_AnExistingOneStarts) {
  const std::pair<test::FailingCall, const char*> lacks[] = {{{SYS_renameat2, EINVAL}, "RENAME_NOREPLACE"},
                                                             {{SYS_linkat, EPERM}, "does not support hard links"},
                                                             {{SYS_symlinkat, EPERM}, "does not support symbolic links"},
                                                             {{SYS_mknodat, EEXIST}, "is not case-sensitive"}};
  options_.init = true;
  for (const auto& lack : lacks) {
    test::with_failing_call(lack.first, [&] { EXPECT_THAT(refusal(options_), HasSubstr(lack.second)); });
    EXPECT_TRUE(std::filesystem::is_empty(options_.path)) << lack.second;
  }
  ASSERT_EQ("opened", refusal(options_));
  for (const auto& lack : lacks) test::with_failing_call(lack.first, [&] { EXPECT_EQ("opened", refusal(options_)); });
}

TEST_F(StoreOpen, OpenByHandleIsFiltered_NewAndExistingBricksSaySo) {
  const auto expect_refusal = [&] { EXPECT_THAT(refusal(options_), HasSubstr("LXC forbids it")); };
  options_.init = true;
  test::with_failing_call({SYS_open_by_handle_at, EPERM}, expect_refusal);
  ASSERT_EQ("opened", refusal(options_));
  options_.init = false;
  test::with_failing_call({SYS_open_by_handle_at, EPERM}, expect_refusal);
}

TEST_F(StoreOpen, TwoServersHaveThePath_BrickMustBeNamedOnce) {
  auto map = nlohmann::json::parse(map_text(volume_, brick_, 1));
  const Id second = Id::random();
  map["bricks"][1] = {{"id", second.uuid()}, {"ordinal", 2}, {"path", options_.path}};
  std::ofstream(options_.map_file) << map.dump();
  options_.init = true;
  EXPECT_THAT(refusal(options_), HasSubstr("--brick=ID"));
  options_.brick = second;
  ASSERT_TRUE(Store::init(options_).has_value());
  options_.brick = {};
  ASSERT_TRUE(Store::init(options_).has_value());
  EXPECT_EQ(second, Store::open(options_).value()->identity().brick);
}

TEST_F(StoreOpen, ProbeWasCutOff_BrickStarts) {
  ASSERT_TRUE(Store::init(options_).has_value());
  std::filesystem::create_directories(options_.path + "/.voldfs/.voldfs-probe/directory");
  std::ofstream(options_.path + "/.voldfs/.voldfs-probe/file") << "";
  EXPECT_EQ("opened", refusal(options_));
  EXPECT_FALSE(std::filesystem::exists(options_.path + "/.voldfs/.voldfs-probe"));
}

TEST_F(StoreOpen, AdoptedDirectory_KeepsItsTime) {
  std::ofstream(options_.path + "/file") << "text";
  const auto old = std::filesystem::last_write_time(options_.path) - std::chrono::hours(1000);
  std::filesystem::last_write_time(options_.path, old);
  options_.init = true;
  ASSERT_EQ("opened", refusal(options_));
  EXPECT_TRUE(old == std::filesystem::last_write_time(options_.path));
}

TEST_F(StoreOpen, EmptyDirectory_BecomesABrickOfTheFirstEpoch) {
  ASSERT_TRUE(Store::init(options_).has_value());
  ASSERT_TRUE(Store::init(options_).has_value());  // is one already
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  const auto root = (*store)->directories().find(kRootId);
  ASSERT_TRUE(root.has_value());
  EXPECT_EQ(1u, (*root)->record().epoch);
  EXPECT_EQ(wire::kRoleHome | wire::kRoleMember, (*root)->record().role);
  EXPECT_EQ(2, (*root)->record().backup);
  EXPECT_TRUE((*root)->record().set.has(1) && (*root)->record().set.has(2));
  EXPECT_EQ(32u, (*store)->secret().size());
  EXPECT_FALSE((*store)->unclean());
}

TEST_F(StoreOpen, DirectoryWithFiles_IsAdoptedAsEpoch0) {
  std::ofstream(options_.path + "/file") << "here before";
  options_.init = true;
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_EQ(0u, (*(*store)->directories().find(kRootId))->record().epoch);
}

TEST_F(StoreOpen, FilesOfAnotherVolume_AreNotAdopted) {
  std::ofstream(options_.path + "/file") << "here before";
  ASSERT_TRUE(Store::init(options_).has_value());
  std::filesystem::remove_all(options_.path + "/.voldfs");
  const std::string own = options_.map_file;
  options_.map_file = write_map("other.json", Id::random(), brick_, 1);
  auto refused = Store::init(options_);
  ASSERT_FALSE(refused.has_value());
  EXPECT_THAT(refused.error(), HasSubstr("it contains files of another volume"));
  // Of its own it becomes the brick that it was.
  options_.map_file = own;
  ASSERT_TRUE(Store::init(options_).has_value());
  // Without files it is as new.
  std::filesystem::remove_all(options_.path + "/.voldfs");
  std::filesystem::remove(options_.path + "/file");
  options_.map_file = write_map("other.json", Id::random(), brick_, 1);
  options_.init = true;
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_EQ(1u, (*(*store)->directories().find(kRootId))->record().epoch);
}

TEST_F(StoreOpen, InitWasCutOff_IsDoneAgain) {
  std::ofstream(options_.path + "/file") << "here before";
  ASSERT_TRUE(Store::init(options_).has_value());
  std::filesystem::remove(options_.path + "/.voldfs/brick.json");  // the last that it writes
  options_.init = true;
  for (const char* attribute : {"trusted.voldfs.id", "trusted.voldfs.dir"}) {
    {
      auto store = Store::open(options_);
      ASSERT_TRUE(store.has_value()) << store.error();
      EXPECT_EQ(0u, (*(*store)->directories().find(kRootId))->record().epoch);
    }
    std::filesystem::remove(options_.path + "/.voldfs/brick.json");
    ASSERT_EQ(0, ::removexattr(options_.path.c_str(), attribute));
  }
  EXPECT_EQ("opened", refusal(options_));
}

TEST_F(StoreOpen, BrickOfGlusterfs_IsRefusedWithTheWayOut) {
  make_directory("brick/.glusterfs");
  auto refused = Store::init(options_);
  ASSERT_FALSE(refused.has_value());
  EXPECT_THAT(refused.error(), HasSubstr("voldctl brick clean-glusterfs " + options_.path));
  EXPECT_FALSE(std::filesystem::exists(options_.path + "/.voldfs"));
}

TEST_F(StoreOpen, ServedAlready_NamesTheProcess) {
  options_.init = true;
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_THAT(refusal(options_), HasSubstr("already running as process " + std::to_string(::getpid())));
  store->reset();
  EXPECT_EQ("opened", refusal(options_));
}

// As after a kill: the process goes on for a moment.
TEST_F(StoreOpen, FormerServerIsStillEnding_IsWaitedFor) {
  ASSERT_TRUE(Store::init(options_).has_value());
  const std::string path = options_.path + "/.voldfs/lock";
  unique_fd former(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  ASSERT_EQ(0, ::flock(former.get(), LOCK_EX));
  const unique_fd events(::inotify_init1(IN_CLOEXEC));
  ASSERT_GE(::inotify_add_watch(events.get(), path.c_str(), IN_OPEN), 0);
  auto opened = std::async(std::launch::async, [this] { return refusal(options_); });
  pollfd comes{events.get(), POLLIN, 0};
  ASSERT_EQ(1, ::poll(&comes, 1, 20'000));
  former.reset();
  EXPECT_EQ("opened", opened.get());
}

TEST_F(StoreOpen, OtherVolume_IsRefused) {
  ASSERT_TRUE(Store::init(options_).has_value());
  options_.map_file = write_map("other.json", Id::random(), brick_, 1);
  EXPECT_THAT(refusal(options_), HasSubstr("belongs to the volume " + volume_.uuid()));
  EXPECT_FALSE(Store::init(options_).has_value());
  options_.map_file = write_map("without.json", volume_, Id::random(), 1);
  EXPECT_THAT(refusal(options_), HasSubstr("is not in the volume map"));
}

TEST_F(StoreOpen, CopyWithoutAttributes_IsRefused) {
  ASSERT_TRUE(Store::init(options_).has_value());
  ASSERT_EQ(0, ::removexattr(options_.path.c_str(), "trusted.voldfs.id"));
  EXPECT_THAT(refusal(options_), HasSubstr("has lost its extended attributes"));
}

TEST_F(StoreOpen, FileSystemWithoutHandlesOrAttributes_IsRefused) {
  options_.path = "/proc";
  options_.init = true;
  options_.brick = brick_;
  EXPECT_NE("opened", refusal(options_));
}

TEST_F(StoreOpen, NewerFormat_IsRefused) {
  ASSERT_TRUE(Store::init(options_).has_value());
  std::ofstream(options_.path + "/.voldfs/brick.json") << R"({"format": 2})";
  EXPECT_THAT(refusal(options_), HasSubstr("newer on-disk format"));
  std::ofstream(options_.path + "/.voldfs/brick.json") << R"({"format": 1, "incompat": 1024})";
  EXPECT_THAT(refusal(options_), HasSubstr("newer on-disk format"));
  std::ofstream(options_.path + "/.voldfs/brick.json") << "not JSON";
  EXPECT_THAT(refusal(options_), HasSubstr("damaged"));
}

// Kernels before 6.9 could not tell every file system's UUID.
TEST_F(StoreOpen, FileSystemKnownByItsFsid_IsTheSame) {
  ASSERT_TRUE(Store::init(options_).has_value());
  const std::string path = options_.path + "/.voldfs/brick.json";
  const auto read = [&path] { return nlohmann::json::parse(std::ifstream(path)); };
  const std::string uuid = read().at("file_system");
  EXPECT_TRUE(uuid.starts_with("uuid:")) << uuid;
  struct statfs stat {};
  ASSERT_EQ(0, ::statfs(options_.path.c_str(), &stat));
  std::array<uint8_t, 16> fsid{};
  std::memcpy(fsid.data(), &stat.f_fsid, sizeof stat.f_fsid);
  auto identity = read();
  identity["file_system"] = "fsid:" + Id::from_bytes(fsid.data()).hex().substr(0, 16);
  std::ofstream(path) << identity;
  EXPECT_EQ("opened", refusal(options_));
  EXPECT_EQ(uuid, read().at("file_system").get<std::string>());
  identity["file_system"] = "fsid:0123456789abcdef";
  std::ofstream(path) << identity;
  EXPECT_THAT(refusal(options_), HasSubstr("is a copy"));
}

// However long it was away.
TEST_F(StoreOpen, HostWentDown_MayHaveLostWhatWasNewThen_UntilAScrub) {
  constexpr int64_t kServed_s = 1'000'000'000, kDay_s = 24 * 3600;
  options_.init = true;
  options_.boot = Id::random();
  {
    auto store = Store::open(options_);
    ASSERT_TRUE(store.has_value()) << store.error();
    (*store)->abandon();
  }
  const timespec served[2] = {{kServed_s, 0}, {kServed_s, 0}};
  ASSERT_EQ(0, ::utimensat(AT_FDCWD, (options_.path + "/.voldfs/state").c_str(), served, 0));
  options_.boot = Id::random();
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_TRUE((*store)->may_have_lost(kServed_s - 1));
  EXPECT_FALSE((*store)->may_have_lost(kServed_s - 2 * kDay_s));
  (*store)->set_clean(true);
  EXPECT_FALSE((*store)->may_have_lost(kServed_s - 1));
}

TEST_F(StoreOpen, InThePlaceOfALostDisk_MayHaveLostEverything_UntilAScrub) {
  options_.init = options_.is_lost = true;
  for (const bool is_started_again : {false, true}) {
    auto store = Store::open(options_);
    ASSERT_TRUE(store.has_value()) << store.error();
    EXPECT_TRUE((*store)->unclean());
    EXPECT_TRUE((*store)->may_have_lost(1));
    if (is_started_again) (*store)->set_clean(true);
  }
  EXPECT_FALSE((*Store::open(options_))->unclean());
}

TEST_F(StoreOpen, CopiedToAnotherDisk_IsServedThereWhenInitSaysSo) {
  Id id;
  options_.init = true;
  {
    auto store = Store::open(options_);
    ASSERT_TRUE(store.has_value()) << store.error();
    std::filesystem::create_directory(options_.path + "/dir");
    auto dir = (*store)->directories().take(kRootId, (*store)->root(), "dir");
    ASSERT_TRUE(dir.has_value());
    id = (*dir)->id();
  }
  options_.init = false;
  LoopDisk disk("ext4");
  const std::string moved = disk.path() + "/brick";
  ASSERT_EQ(0, std::system(("cp -a " + options_.path + " " + moved).c_str()));
  ASSERT_EQ(0, ::mount(moved.c_str(), options_.path.c_str(), nullptr, MS_BIND, nullptr));  // in the place of the first
  EXPECT_THAT(refusal(options_), HasSubstr("is a copy"));
  // As the sentence has it, with nothing but what lies there.
  options_.map_file = options_.path + "/.voldfs/map.json";
  EXPECT_TRUE(Store::init(options_).has_value());
  options_.map_file.clear();
  {
    auto store = Store::open(options_);
    EXPECT_TRUE(store.has_value()) << store.error();
    if (store) {
      const auto dir = (*store)->directories().find(id);
      struct stat found {};
      struct stat there {};
      EXPECT_TRUE(dir && ::fstat((*dir)->fd(), &found) == 0 && ::stat((moved + "/dir").c_str(), &there) == 0);
      EXPECT_EQ(there.st_ino, found.st_ino);
    }
  }
  EXPECT_EQ(0, ::umount(options_.path.c_str()));
}

TEST_F(StoreOpen, CopyBesideItsOriginal_OpensNoFileOfThat) {
  ASSERT_TRUE(Store::init(options_).has_value());
  for (const bool with_init : {false, true}) {
    wire::ObjectRef object{Id::random(), {}};
    {
      const auto store = Store::open(options_);
      ASSERT_TRUE(store.has_value()) << store.error();
      const unique_fd file(::openat((*store)->root(), with_init ? "a" : "b", O_CREAT | O_RDWR, 0600));
      ASSERT_TRUE(set_id(file.get(), object.id));
      object.handle = (*store)->handles().make(file.get(), object.id, wire::ObjectType::kFile).value();
    }
    const auto opens = [&] { return Store::open(options_).value()->handles().open(object, O_RDONLY).has_value(); };
    ASSERT_TRUE(Store::init(options_).has_value());
    EXPECT_TRUE(opens());

    const std::string original = options_.path + (with_init ? ".first" : ".second");
    std::filesystem::rename(options_.path, original);
    ASSERT_EQ(0, std::system(("cp -a " + original + " " + options_.path).c_str()));
    ASSERT_TRUE(!with_init || Store::init(options_).has_value());
    EXPECT_FALSE(opens());
    std::filesystem::remove_all(original);
  }
}

TEST_F(StoreOpen, UncleanShutdownOfTheHost_IsRemembered) {
  ASSERT_TRUE(Store::init(options_).has_value());
  std::ofstream(options_.path + "/.voldfs/state") << "unclean 00000000-0000-0000-0000-000000000000";
  for (int start = 0; start < 2; ++start) {  // until a scrub
    auto store = Store::open(options_);
    ASSERT_TRUE(store.has_value()) << store.error();
    EXPECT_TRUE((*store)->unclean());
  }
}

// As after an error of the disk: it is checked and mounted, and the host has not gone down.
TEST_F(StoreOpen, DiskWasMountedAnew_CountsAsAReboot) {
  LoopDisk disk("ext4");
  options_.path = disk.path(), options_.brick = brick_, options_.init = true;
  uint64_t verifier = 0;
  bool unclean = false;
  const auto serve = [&] {  // until the process is killed
    auto store = Store::open(options_);
    ASSERT_TRUE(store.has_value()) << store.error();
    (*store)->abandon();
    unclean = (*store)->unclean(), verifier = (*store)->verifier();
  };
  serve();
  const uint64_t first = verifier;
  serve();
  EXPECT_FALSE(unclean);
  EXPECT_EQ(first, verifier);
  disk.lose_power();
  serve();
  EXPECT_TRUE(unclean);
  EXPECT_NE(first, verifier);
}

TEST_F(StoreOpen, DiskIsFull_NoBrickIsMadeUntilThereIsRoom) {
  LoopDisk disk("ext4");
  options_.path = disk.path() + "/brick", options_.brick = brick_, options_.init = true;
  ASSERT_EQ(0, ::mkdir(options_.path.c_str(), 0755));
  const std::string ballast = disk.path() + "/ballast";
  {
    const unique_fd fd(::open(ballast.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    off_t size = 0;
    for (off_t step = 256 << 20; step >= 4096; step /= 2)
      while (::posix_fallocate(fd.get(), size, step) == 0) size += step;
  }
  EXPECT_THAT(refusal(options_), HasSubstr("is full. Free some space"));
  options_.init = false;
  EXPECT_THAT(refusal(options_), HasSubstr("voldctl brick init"));
  options_.init = true;
  ASSERT_EQ(0, ::unlink(ballast.c_str()));
  EXPECT_EQ("opened", refusal(options_));
}

// What has not been synced by anybody is safe when the brick has ended, and the verifier says so.
TEST_F(StoreOpen, Stopped_HasAllDataOnItsDisk_AndKeepsItsVerifier) {
  LoopDisk disk("ext4");
  options_.path = disk.path(), options_.brick = brick_, options_.init = true;
  uint64_t verifier = 0;
  {
    auto store = Store::open(options_);
    ASSERT_TRUE(store.has_value()) << store.error();
    verifier = (*store)->verifier();
    std::ofstream(options_.path + "/file") << "text";
  }
  disk.lose_power();
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_EQ(verifier, (*store)->verifier());
  std::string text;
  std::ifstream(options_.path + "/file") >> text;
  EXPECT_EQ("text", text);
}

// fsync(2) of btrfs takes along what leads to the file, and nothing else that is new.
class StoreOnBtrfs : public StoreOpen {
 protected:
  StoreOnBtrfs() { options_.path = disk_.path(), options_.brick = brick_, options_.init = true; }

  LoopDisk disk_{"btrfs"};
};

TEST_F(StoreOnBtrfs, PowerIsCutWhenItIsMade_ItIsABrick) {
  ASSERT_TRUE(Store::init(options_).has_value());
  disk_.lose_power();
  EXPECT_EQ("opened", refusal(options_));
}

TEST_F(StoreOnBtrfs, Stopped_HasAllNamesOnItsDisk) {
  {
    auto store = Store::open(options_);
    ASSERT_TRUE(store.has_value()) << store.error();
    ASSERT_EQ(::syncfs((*store)->root()), 0);
    std::ofstream(options_.path + "/file") << "text";
  }
  disk_.lose_power();
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_FALSE((*store)->unclean());
  EXPECT_TRUE(std::filesystem::exists(options_.path + "/file"));
}

TEST_F(StoreOnBtrfs, PowerIsCut_DirectoryOfASyncedFileIsFound) {
  Id id;
  {
    auto store = Store::open(options_);
    ASSERT_TRUE(store.has_value()) << store.error();
    ASSERT_EQ(::syncfs((*store)->root()), 0);
    std::filesystem::create_directory(options_.path + "/dir");
    auto dir = (*store)->directories().take(kRootId, (*store)->root(), "dir");
    ASSERT_TRUE(dir.has_value());
    id = (*dir)->id();
    const unique_fd file(::openat((*dir)->fd(), "file", O_CREAT | O_WRONLY | O_CLOEXEC, 0600));
    EXPECT_EQ(0, ::fsync(file.get()));
    (*store)->abandon();
  }
  disk_.lose_power();
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_TRUE((*store)->unclean());
  EXPECT_TRUE(std::filesystem::exists(options_.path + "/dir/file"));
  EXPECT_TRUE((*store)->directories().find(id).has_value());
}

TEST_F(StoreOpen, PutMap_TakesNewerOnesOfItsVolumeAlone) {
  options_.init = true;
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_TRUE((*store)->put_map(map_text(volume_, brick_, 3)).has_value());
  EXPECT_EQ(3u, (*store)->map_version());
  EXPECT_EQ(ESTALE, (*store)->put_map(map_text(volume_, brick_, 2)).error().code);
  EXPECT_EQ(EINVAL, (*store)->put_map(map_text(Id::random(), brick_, 9)).error().code);
  EXPECT_EQ(EINVAL, (*store)->put_map("{").error().code);
  store->reset();
  store = Store::open(options_);
  EXPECT_EQ(3u, (*store)->map_version());
}

// Every answer of the brick tells the map's version.
TEST_F(StoreOpen, PutMap_DiskIsSlow_OldOneIsToldMeanwhile) {
  options_.init = true;
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  const std::string fresh = options_.path + "/.voldfs/map.json.new";
  const std::string map = map_text(volume_, brick_, 2) + std::string(1 << 20, ' ');  // more than a pipe holds
  ASSERT_EQ(0, ::mkfifo(fresh.c_str(), 0600));
  const unique_fd disk(::open(fresh.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  auto put = std::async(std::launch::async, [&] { return (*store)->put_map(map); });
  pollfd written{disk.get(), POLLIN, 0};
  EXPECT_EQ(1, ::poll(&written, 1, 20'000));
  auto version = std::async(std::launch::async, [&] { return (*store)->map_version(); });
  EXPECT_EQ(std::future_status::ready, version.wait_for(std::chrono::seconds(20)));
  std::vector<char> taken(1 << 16);
  while (::poll(&written, 1, 20'000) == 1 && ::read(disk.get(), taken.data(), taken.size()) > 0) continue;
  EXPECT_FALSE(put.get());  // a pipe cannot be synced
  EXPECT_EQ(1u, version.get());
  ASSERT_EQ(0, ::unlink(fresh.c_str()));
  EXPECT_TRUE((*store)->put_map(map));
  EXPECT_EQ(2u, (*store)->map_version());
}

TEST_F(StoreOpen, IndexThatLeadsNowhere_IsRebuilt) {
  options_.init = true;
  auto store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  ASSERT_EQ(0, ::mkdir((options_.path + "/dir").c_str(), 0755));
  auto root = (*store)->directories().find(kRootId);
  auto dir = (*store)->directories().take(kRootId, (*root)->fd(), "dir");
  ASSERT_TRUE(dir.has_value());
  const Id id = (*dir)->id();
  root = fail(EIO), dir = fail(EIO);
  store->reset();
  std::filesystem::remove_all(options_.path + "/.voldfs/index");
  store = Store::open(options_);
  ASSERT_TRUE(store.has_value()) << store.error();
  EXPECT_TRUE((*store)->directories().find(id).has_value());
}

}  // namespace
}  // namespace voldfs::store
