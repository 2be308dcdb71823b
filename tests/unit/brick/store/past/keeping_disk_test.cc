#include "brick/store/disk/calls/plain_disk.h"
#include "brick/store/past/keeping_disk.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <xxhash.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <random>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/past/listings.h"
#include "brick/store/past/merge.h"
#include "brick/store/past/recovery.h"
#include "brick/store/past/snapshot_view.h"
#include "brick/store/past/undelete.h"
#include "brick/store/tables/open_files.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/store/scratch_directory.h"

namespace voldfs::store::past {
namespace {

// Changes nothing any more after so many calls, like the disk of a process that was killed. It never syncs.
class MortalDisk : public PlainDisk {
 public:
  int64_t calls_left = INT64_MAX;
  bool has_space_for_folders = true;

  int openat(int dir, const char* path, int flags, mode_t mode) override {
    return lives() ? PlainDisk::openat(dir, path, flags, mode) : -1;
  }
  int mkdirat(int dir, const char* path, mode_t mode) override {
    if (has_space_for_folders) return lives() ? PlainDisk::mkdirat(dir, path, mode) : -1;
    errno = ::faccessat(dir, path, F_OK, 0) == 0 ? EEXIST : ENOSPC;
    return -1;
  }
  int symlinkat(const char* target, int dir, const char* path) override {
    return lives() ? PlainDisk::symlinkat(target, dir, path) : -1;
  }
  int linkat(int from_dir, const char* from, int to_dir, const char* to, int flags) override {
    return lives() ? PlainDisk::linkat(from_dir, from, to_dir, to, flags) : -1;
  }
  int unlinkat(int dir, const char* path, int flags) override {
    return lives() ? PlainDisk::unlinkat(dir, path, flags) : -1;
  }
  int renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) override {
    return lives() ? PlainDisk::renameat2(from_dir, from, to_dir, to, flags) : -1;
  }
  int fchmod(int fd, mode_t mode) override { return lives() ? PlainDisk::fchmod(fd, mode) : -1; }
  int setxattrat(int at, const char* path, const char* name, std::span<const std::byte> value, int flags) override {
    return lives() ? PlainDisk::setxattrat(at, path, name, value, flags) : -1;
  }
  ssize_t pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) override {
    return lives() ? PlainDisk::pwrite(fd, data, offset, flags) : -1;
  }
  int ftruncate(int fd, off_t size) override { return lives() ? PlainDisk::ftruncate(fd, size) : -1; }
  int fallocate(int fd, int mode, off_t offset, off_t size) override {
    return lives() ? PlainDisk::fallocate(fd, mode, offset, size) : -1;
  }
  int fsync(int /*fd*/) override { return lives() ? 0 : -1; }
  int fdatasync(int /*fd*/) override { return lives() ? 0 : -1; }

 private:
  bool lives() {
    errno = ESHUTDOWN;
    return --calls_left >= 0;
  }
};

// A brick with a few files in its root. Their data lies at the start, and around the end of the first span.
class KeptBrick : public ::testing::Test {
 protected:
  using Files = std::map<std::string, std::string>;
  static constexpr std::array<uint64_t, 2> kWindows{0, kSpanBytes - 2 * kChunkBytes};
  static constexpr uint64_t kWindowBytes = 4 * kChunkBytes;

  KeptBrick() {
    options_.path = scratch_ / "brick", options_.map_file = scratch_ / "map", options_.init = true;
    std::filesystem::create_directory(options_.path);
    std::ofstream(options_.map_file) << nlohmann::json{
        {"format", 1},
        {"volume", {{"id", Id::random().uuid()}, {"name", "test"}}},
        {"incarnation", Id::random().uuid()},
        {"version", 1},
        {"root_home", 1},
        {"bricks", {{{"id", Id::random().uuid()}, {"ordinal", 1}, {"path", options_.path}}}}};
    std::ofstream(options_.map_file + ".secret") << std::string(64, 'a') << "\n";
    restart();
    EXPECT_TRUE(prepare_folder(past()));
  }
  ~KeptBrick() override { store_->abandon(); }

  void restart() {
    if (store_) store_->abandon();
    store_.reset(), scope_.reset(), nameless_.reset();
    below_.calls_left = INT64_MAX;
    disk_ = std::make_unique<KeepingDisk>(below_);
    scope_.emplace(disk_.get());
    store_ = Store::open(options_, [this](auto directory) { return disk_->attach(std::move(directory)); }).value();
    store_->end_grace();
    store_->remove_unclaimed();
  }

  Past& past() { return disk_->past(); }
  SnapshotView view(uint32_t snapshot) { return {past(), store_->directories(), snapshot}; }
  unique_fd open(const std::string& name) { return unique_fd(::openat(store_->root(), name.c_str(), O_RDWR)); }
  uint64_t draw(uint64_t limit) { return random_() % limit; }
  std::string any_name() { return {static_cast<char>('a' + draw(4))}; }
  off_t any_offset() {
    return static_cast<off_t>(kWindows.at(draw(2)) + draw(3) * kChunkBytes + draw(2) * draw(kChunkBytes));
  }

  void create(const std::string& name, const Id& id) {
    const unique_fd fd(disk().openat(store_->root(), name.c_str(), O_RDWR | O_CREAT | O_EXCL, 0600));
    if (fd && !set_id(fd.get(), id)) ::unlinkat(store_->root(), name.c_str(), 0);  // as a slot's recovery does
  }

  Result<void> write(const std::string& name, uint64_t offset, size_t size) {
    const std::string data(size, static_cast<char>(1 + draw(100)));
    return disk().write_all(open(name).get(), std::as_bytes(std::span(data)), offset);
  }

  void take() {
    const DiskScope scope(&below_);
    const uint32_t number = past().layers.current()->list.next;
    ASSERT_TRUE(past().layers.add(number));
    ASSERT_TRUE(past().layers.change_list([&](SnapshotList& list) {
      list.snapshots.push_back({list.next++, Id::random(), "s" + std::to_string(number), 0, false, 1});
      return Result<void>();
    }));
    expected_[number] = live_files();
  }

  void remove(uint32_t number) {
    const DiskScope scope(&below_);
    ASSERT_TRUE(past().layers.change_list([&](SnapshotList& list) {
      std::erase_if(list.snapshots, [&](const Snapshot& each) { return each.number == number; });
      return Result<void>();
    }));
    expected_.erase(number);
  }

  Result<void> merge() {
    const auto set = past().layers.current();
    Result<void> done;
    const auto run = [](double, const auto& step) { return step(); };
    for (const auto& layer : set->all)
      if (done && set->list.is_deleted(layer->number)) done = merge_layer(past(), *layer, run, {});
    return done;
  }

  // Removes the file's last name, and returns a descriptor that keeps it in use until release().
  unique_fd remove_open(const std::string& name) {
    unique_fd fd = open(name);
    const Id id = get_id(fd.get()).value();
    EXPECT_TRUE(store_->open_files().hold(id));
    return store_->open_files().keep(store_->root(), name.c_str(), id) ? std::move(fd) : (release(fd), unique_fd());
  }
  void release(const unique_fd& fd) { store_->open_files().release(get_id(fd.get()).value()); }

  void undelete_any(const std::string& name) {
    if (removed_.empty() || expected_.empty()) return;
    const Id id = removed_.at(draw(removed_.size()));
    const auto entry = undelete(past(), *store_, 1, expected_.begin()->first, id);
    if (!entry) return;
    if (disk().linkat(store_->open_dir(), id.hex().c_str(), store_->root(), name.c_str(), 0) == 0)
      std::ignore = store_->open_files().named(id);
    EXPECT_TRUE(store_->open_files().close(1, entry->open));
  }

  // Any of these may fail, because the name is taken or the disk has died.
  void change() {
    const std::string name = any_name(), other = any_name();
    const int root = store_->root();
    const unique_fd fd = open(name);
    if (!fd) return draw(2) == 0 ? undelete_any(name) : create(name, Id::random());
    const Id id = get_id(fd.get()).value();
    switch (draw(24)) {
      case 0: std::ignore = disk().unlinkat(root, name.c_str(), 0), removed_.push_back(id); break;
      case 1: std::ignore = disk().renameat2(root, name.c_str(), root, other.c_str(), draw(2) * RENAME_EXCHANGE); break;
      case 2: std::ignore = disk().linkat(root, name.c_str(), root, other.c_str(), 0); break;
      case 3: std::ignore = disk().fchmod(fd.get(), draw(0777)); break;
      case 4: std::ignore = disk().setxattrat(fd.get(), "", "user.a", Bytes(draw(2 * kLinkedValueMax)), 0); break;
      case 5: {
        const KeepingScope leaves_and_returns({.is_move = true});
        if (InodeState::of_inode(fd.get())->attr.nlink == 1 && disk().unlinkat(root, name.c_str(), 0) == 0)
          create(name, id);
        break;
      }
      case 6 ... 10: std::ignore = disk().ftruncate(fd.get(), any_offset()); break;
      case 11:
        std::ignore =
            disk().fallocate(fd.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, any_offset(), 1 + any_offset());
        break;
      case 12 ... 13: std::ignore = merge(); break;
      case 14 ... 15:
        if (nameless_) release(std::exchange(nameless_, {}));
        else if (InodeState::of_inode(fd.get())->attr.nlink == 1) nameless_ = remove_open(name), removed_.push_back(id);
        break;
      case 16: std::ignore = disk().ftruncate(nameless_.get(), any_offset()); break;
      case 17: std::ignore = disk().pwrite(nameless_.get(), Bytes(100, std::byte{1}), any_offset(), 0); break;
      default: std::ignore = write(name, any_offset(), 1 + draw(kChunkBytes));
    }
  }

  std::string summary(const InodeState& state, const std::function<size_t(uint64_t, std::span<std::byte>)>& read) {
    const wire::Attr& attr = state.attr;
    std::string text = fmt::format("{:o} links={} size={} mtime={}.{} xattrs={}", attr.mode, attr.nlink, attr.size,
                                   attr.mtime, attr.mtime_ns, state.xattrs.size());
    for (const uint64_t offset : kWindows)
      text += fmt::format(" {:x}", XXH3_64bits(buffer_.data(), read(offset, buffer_)));
    return text;
  }

  Files live_files() {
    Files files;
    const auto names = names_in(store_->root()).value();
    for (const std::string& name : names) {
      const unique_fd fd = open(name);
      if (!fd) continue;
      files[name] = summary(InodeState::of_inode(fd.get()).value(), [&](uint64_t offset, std::span<std::byte> out) {
        return ::pread(fd.get(), out.data(), out.size(), static_cast<off_t>(offset));
      });
    }
    return files;
  }

  Files files_at(uint32_t snapshot) {
    Files files;
    const auto names = list_names(past(), store_->directories(), {.snapshot = snapshot, .dir = kRootId}, "").value();
    for (const std::string& name : names.items) {
      const auto entry = view(snapshot).lookup(kRootId, name);
      if (entry == fail(ENOENT)) continue;
      const ObjectLocator file{entry.value().object, kRootId, name};
      files[name] = summary(view(snapshot).state(file).value(), [&](uint64_t offset, std::span<std::byte> out) {
        return view(snapshot).read(file, offset, out).value();
      });
    }
    EXPECT_TRUE(view(snapshot).check());
    return files;
  }

  // All but folders.
  size_t count_records(uint32_t layer) {
    const std::filesystem::recursive_directory_iterator all(options_.path + "/.voldfs/" + layer_path(layer));
    return std::count_if(begin(all), end(all),
                         [](const auto& each) { return each.is_symlink() || !each.is_directory(); });
  }

  // Of the files in all layers.
  uint64_t saved_bytes() {
    uint64_t bytes = 0;
    const auto set = past().layers.current();
    for (const auto& layer : set->all) {
      for (const auto& each :
           std::filesystem::recursive_directory_iterator(options_.path + "/.voldfs/" + layer_path(layer->number))) {
        struct stat record {};
        if (::lstat(each.path().c_str(), &record) == 0 && S_ISREG(record.st_mode))
          bytes += record.st_blocks * S_BLKSIZE / record.st_nlink;
      }
    }
    return bytes;
  }

  std::mt19937_64 random_{test::begin_with_seed()};
  ScratchDirectory scratch_;
  StoreOptions options_;
  MortalDisk below_;
  std::unique_ptr<KeepingDisk> disk_;
  std::optional<DiskScope> scope_;
  std::unique_ptr<Store> store_;
  std::map<uint32_t, Files> expected_;
  std::vector<Id> removed_;
  unique_fd nameless_;  // a removed file that is still open
  Bytes buffer_ = Bytes(kWindowBytes);
};

TEST_F(KeptBrick, RandomChangesAndMerges_KilledAtAnyCall_EverySnapshotStaysExact) {
  unsigned kills = 0;
  for (uint64_t round = test::environment("VOLDFS_ROUNDS", 150); round > 0; --round) {
    if (draw(5) >= expected_.size()) take();
    else if (draw(2) == 0) remove(std::next(expected_.begin(), static_cast<int>(draw(expected_.size())))->first);
    below_.calls_left = static_cast<int64_t>(draw(80));
    for (int changes = 0; changes < 8 && below_.calls_left >= 0; ++changes) change();
    if (below_.calls_left < 0) restart(), ++kills;
    below_.calls_left = INT64_MAX;
    for (const auto& [number, files] : expected_) ASSERT_EQ(files_at(number), files) << number << " in round " << round;
  }
  EXPECT_GT(kills, 0);
  while (!expected_.empty()) remove(expected_.begin()->first);
  ASSERT_TRUE(merge());
  EXPECT_THAT(names_in(past().dot, kFolder).value(), ::testing::ElementsAre("list", "root", "tmp"));
  EXPECT_THAT(names_in(past().dot, kTmpFolder).value(), ::testing::IsEmpty());
}

TEST_F(KeptBrick, MergeOfAFileThatWasCutInAHole_KilledAtEachCall_ShowsTheHole) {
  create("a", Id::random());
  for (int64_t calls = 0;; ++calls) {
    ASSERT_EQ(disk().ftruncate(open("a").get(), 0) | disk().ftruncate(open("a").get(), kWindowBytes), 0);
    take();
    const uint32_t older = expected_.rbegin()->first;
    ASSERT_EQ(disk().ftruncate(open("a").get(), kChunkBytes + 100), 0);
    take();
    ASSERT_TRUE(write("a", kChunkBytes, 200));
    remove(older + 1);
    below_.calls_left = calls;
    const bool has_ended = merge().has_value();
    restart();
    ASSERT_EQ(files_at(older), expected_[older]) << calls;
    if (has_ended) break;
    ASSERT_TRUE(merge());
  }
}

TEST_F(KeptBrick, WhatDestroysNothing_KeepsNoData) {
  create("old", Id::random());
  ASSERT_TRUE(write("old", 0, 100));
  take();
  ASSERT_EQ(disk().fchown(open("old").get(), 0, 0), 0);
  ASSERT_EQ(disk().fchmod(open("old").get(), 0600), 0);
  EXPECT_EQ(count_records(1), 0);
  create("new", Id::random());
  ASSERT_TRUE(write("new", 0, 100) && write("new", 0, 100));
  ASSERT_EQ(disk().unlinkat(store_->root(), "new", 0), 0);
  EXPECT_EQ(count_records(1), 1);  // the root's state
  ASSERT_TRUE(write("old", 100, 100));
  EXPECT_EQ(count_records(1), 2);
}

TEST_F(KeptBrick, TruncationOfAHugeSparseFile_KeepsOnlyItsData) {
  create("image", Id::random());
  ASSERT_TRUE(write("image", 0, 1) && write("image", uint64_t{1} << 40, 1));
  take();
  ASSERT_EQ(disk().ftruncate(open("image").get(), 0), 0);
  EXPECT_EQ(count_records(1), 3);
  EXPECT_EQ(view(1).next_data({view(1).lookup(kRootId, "image")->object, kRootId, "image"}, kChunkBytes), 1ULL << 40);
}

TEST_F(KeptBrick, TruncationThatCannotFit_CopiesNothing) {
  create("a", Id::random());
  for (const uint64_t span : {0, 1, 2}) ASSERT_TRUE(write("a", span * kSpanBytes, kChunkBytes));
  take();
  uint64_t space = 2 * kChunkBytes;
  const KeepingScope request({.has_space = [&](uint64_t bytes) { return bytes <= space; }});
  const auto prepare = [this] { return disk_->prepare_deallocation(open("a").get(), 0, UINT64_MAX); };
  EXPECT_EQ(prepare(), fail(ENOSPC));
  EXPECT_EQ(count_records(1), 1);  // its state
  space = 3 * kChunkBytes;
  for (const bool is_last : {false, false, true}) EXPECT_EQ(prepare(), is_last);
  EXPECT_EQ(count_records(1), 4);
}

TEST_F(KeptBrick, TruncationWithoutRoom_SucceedsOnlyIfTheNewDataMakesEnough) {
  create("log", Id::random());
  ASSERT_TRUE(write("log", 0, 2 * kChunkBytes));
  take();
  const KeepingScope request({.has_space = [](uint64_t bytes) { return bytes == 0; }});
  ASSERT_TRUE(write("log", 2 * kChunkBytes, kChunkBytes));
  const Files before = live_files();
  EXPECT_EQ(disk_->prepare_deallocation(open("log").get(), 0, UINT64_MAX), fail(ENOSPC));
  EXPECT_EQ(result_of(disk().ftruncate(open("log").get(), 0)), fail(ENOSPC));
  EXPECT_EQ(live_files(), before);
  ASSERT_TRUE(write("log", 3 * kChunkBytes, 2 * kChunkBytes));
  EXPECT_EQ(disk_->prepare_deallocation(open("log").get(), 0, UINT64_MAX), true);
  EXPECT_EQ(disk().ftruncate(open("log").get(), 0), 0);
  EXPECT_EQ(InodeState::of_inode(open("log").get())->attr.size, 0);
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, DescriptorOfARemovedFile_ChangesNoSnapshot) {
  create("a", Id::random());
  ASSERT_TRUE(write("a", 0, 100));
  take();
  const unique_fd fd = open("a");
  ASSERT_EQ(disk().unlinkat(store_->root(), "a", 0), 0);
  EXPECT_NE(disk().ftruncate(fd.get(), 0), 0);
  EXPECT_NE(disk().linkat(fd.get(), "", store_->root(), "b", AT_EMPTY_PATH), 0);
  EXPECT_EQ(disk().fchmod(fd.get(), 0), 0);
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, NoRoom_RefusesTheChange_AndBreaksNoSnapshot) {
  create("a", Id::random());
  ASSERT_TRUE(write("a", 0, 100));
  take();
  {
    const KeepingScope request({.has_space = [](uint64_t) { return false; }});
    EXPECT_EQ(write("a", 0, 1), fail(ENOSPC));
    EXPECT_EQ(result_of(disk().unlinkat(store_->root(), "a", 0)), fail(ENOSPC));
  }
  below_.has_space_for_folders = false;
  EXPECT_EQ(write("a", 0, 1), fail(ENOSPC));
  EXPECT_EQ(live_files(), expected_[1]);
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, RemovedFile_HasNoRoomInItsLayer_WaitsAndIsRead) {
  create("a", Id{{1}});
  ASSERT_TRUE(write("a", 0, 100));
  take();
  create("b", Id{{2}});  // makes the folders of the root's records
  below_.has_space_for_folders = false;
  ASSERT_EQ(disk().unlinkat(store_->root(), "a", 0), 0);
  EXPECT_EQ(files_at(1), expected_[1]);
  restart();
  EXPECT_EQ(finish_removals(past()), fail(ENOSPC));
  EXPECT_EQ(files_at(1), expected_[1]);
  below_.has_space_for_folders = true;
  EXPECT_TRUE(finish_removals(past()));
  EXPECT_THAT(names_in(past().dot, kTmpFolder).value(), ::testing::IsEmpty());
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, MovedFile_ComesBackBeforeItHasReachedItsLayer_IsKept) {
  const Id id{{1}};
  create("a", id);
  ASSERT_TRUE(write("a", 0, 100));
  take();
  create("b", Id{{2}});
  const KeepingScope mover({.is_move = true});
  below_.has_space_for_folders = false;
  ASSERT_EQ(disk().unlinkat(store_->root(), "a", 0), 0);
  below_.has_space_for_folders = true;
  create("a", id);
  EXPECT_TRUE(finish_removals(past()));
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, RenamedFile_IsRemovedBeforeItsOnlySnapshotIsMerged_LeavesNoHandle) {
  const Id id = Id::random();
  take();
  create("a", id);
  take();
  ASSERT_EQ(disk().renameat(store_->root(), "a", store_->root(), "b"), 0);
  remove(2);
  ASSERT_EQ(disk().unlinkat(store_->root(), "b", 0), 0);
  ASSERT_TRUE(merge());
  EXPECT_EQ(read_value(past().dot, RecordPaths(1, RecordKey::file(id)).handle()).value(), std::nullopt);
}

TEST_F(KeptBrick, GrownFile_IsRemoved_KeepsWhatTheSnapshotsShow) {
  create("log", Id::random());
  ASSERT_TRUE(write("log", 0, 6));
  take();
  ASSERT_TRUE(write("log", 6, 4 * kChunkBytes));
  take();
  ASSERT_TRUE(write("log", 6 + 4 * kChunkBytes, 4 * kChunkBytes));
  ASSERT_EQ(disk().unlinkat(store_->root(), "log", 0), 0);
  EXPECT_LT(saved_bytes(), 5 * kChunkBytes);
  EXPECT_EQ(files_at(2), expected_[2]);
  remove(2);
  ASSERT_TRUE(merge());
  EXPECT_LT(saved_bytes(), kChunkBytes);
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, GrownFile_IsRemovedBelowTheFloor_BecauseThatFreesRoom) {
  create("log", Id::random());
  ASSERT_TRUE(write("log", 0, 6));
  take();
  ASSERT_TRUE(write("log", 6, 2 * kChunkBytes));
  const KeepingScope request({.has_space = [](uint64_t) { return false; }});
  EXPECT_EQ(disk().unlinkat(store_->root(), "log", 0), 0);
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, GrownFile_IsReplacedOrRemovedWhileOpenBelowTheFloor) {
  const Id open_id = Id::random();
  create("open", open_id);
  create("replaced", Id::random());
  take();
  create("new", Id::random());
  for (const char* name : {"open", "replaced"}) ASSERT_TRUE(write(name, 0, 2 * kChunkBytes));
  const KeepingScope request({.has_space = [](uint64_t) { return false; }});
  EXPECT_EQ(disk().renameat2(store_->root(), "new", store_->root(), "replaced", 0), 0);
  const std::string nameless = ".voldfs/open/" + open_id.hex();
  EXPECT_EQ(disk().renameat2(store_->root(), "open", store_->root(), nameless.c_str(), RENAME_NOREPLACE), 0);
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, OverwrittenFile_IsRemoved_KeepsOnlyTheOldData) {
  create("image", Id::random());
  ASSERT_TRUE(write("image", 0, 4 * kChunkBytes));
  take();
  ASSERT_TRUE(write("image", 0, kChunkBytes) && write("image", 2 * kChunkBytes, 2 * kChunkBytes));
  ASSERT_EQ(disk().unlinkat(store_->root(), "image", 0), 0);
  EXPECT_LT(saved_bytes(), 5 * kChunkBytes);
  EXPECT_EQ(files_at(1), expected_[1]);
}

TEST_F(KeptBrick, TemporaryFile_HasNoNameAtAnySnapshot_IsNotKept) {
  take();
  create("tmp", Id::random());
  ASSERT_TRUE(write("tmp", 0, kChunkBytes));
  const unique_fd fd = remove_open("tmp");
  take();
  ASSERT_TRUE(disk().write_all(fd.get(), Bytes(2 * kChunkBytes), 0));
  take();
  below_.has_space_for_folders = false;
  release(fd);
  EXPECT_EQ(store_->open_files().nameless_count(), 0);
  EXPECT_EQ(count_records(2) + count_records(3), 0);
  EXPECT_THAT(names_in(past().dot, kTmpFolder).value(), ::testing::IsEmpty());
}

TEST_F(KeptBrick, RemovedLog_StaysOpenOverSnapshots_GoesWithTheLastThatShowsIt) {
  create("log", Id::random());
  ASSERT_TRUE(write("log", 0, 6));
  take();
  const unique_fd fd = remove_open("log");
  for (const uint64_t chunks : {1, 2}) {
    take();
    ASSERT_TRUE(disk().write_all(fd.get(), Bytes(chunks * kChunkBytes, std::byte{0xff}), 3));
  }
  release(fd);
  EXPECT_EQ(count_records(2) + count_records(3), 0);
  EXPECT_LT(saved_bytes(), kChunkBytes);
  EXPECT_EQ(files_at(1), expected_[1]);
  remove(1);
  ASSERT_TRUE(merge());
  EXPECT_EQ(saved_bytes(), 0);
}

TEST_F(KeptBrick, LayerWhoseCommitWasMissed_IsReadUntilItIsDeleted) {
  const DiskScope scope(&below_);
  EXPECT_EQ(view(1).check(), fail(ESTALE));
  ASSERT_TRUE(past().layers.add(1));
  EXPECT_TRUE(view(1).check());
  ASSERT_TRUE(past().layers.change_list([](SnapshotList& list) { return list.next = 2, Result<void>(); }));
  EXPECT_EQ(view(1).check(), fail(ESTALE));
}

TEST_F(KeptBrick, DamagedList_OneCopyIsEnough_WithoutBothNothingIsDeleted) {
  take();
  const auto damage = [this](off_t offset) { EXPECT_EQ(::pwrite(open(".voldfs/past/list").get(), "!", 1, offset), 1); };
  damage(20);
  restart();
  EXPECT_TRUE(view(1).check());
  damage((128 << 10) + 20);
  restart();
  EXPECT_EQ(view(1).check(), fail(EIO));
  EXPECT_NE(past().layers.current()->list.find("lost-1"), nullptr);
}

}  // namespace
}  // namespace voldfs::store::past
