#include <fmt/format.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <numeric>
#include <random>
#include <set>

#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/plain_disk.h"
#include "brick/store/past/keeping_disk.h"
#include "brick/store/past/merge.h"
#include "brick/store/past/record_index.h"
#include "brick/store/past/recovery.h"
#include "brick/store/past/snapshot_view.h"
#include "brick/store/tables/store.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/store/scratch_directory.h"

// Reading a snapshot that has many later ones, and the index that makes it cheap.
namespace voldfs::store::past {
namespace {

// A reader has each folder vouched for before it looks into it, so that count stands for its cost. It never syncs.
class FolderCountingDisk : public PlainDisk {
 public:
  Result<void> vouch(int /*at*/, const char* path, const timespec* /*ctime*/) override {
    folders += std::string_view(path).starts_with(kFolder) ? 1 : 0;
    return {};
  }
  int fsync(int /*fd*/) override { return 0; }
  int syncfs(int /*fd*/) override { return 0; }

  size_t folders = 0;
};

class ManyLayers : public ::testing::Test {
 protected:
  ManyLayers() {
    StoreOptions options;
    options.path = scratch_ / "brick", options.map_file = scratch_ / "map", options.init = true;
    std::filesystem::create_directory(options.path);
    std::ofstream(options.map_file) << nlohmann::json{
        {"format", 1},
        {"volume", {{"id", Id::random().uuid()}, {"name", "test"}}},
        {"incarnation", Id::random().uuid()},
        {"version", 1},
        {"root_home", 1},
        {"bricks", {{{"id", Id::random().uuid()}, {"ordinal", 1}, {"path", options.path}}}}};
    std::ofstream(options.map_file + ".secret") << std::string(64, 'a') << "\n";
    store_ = Store::open(options, [this](auto directory) { return disk_.attach(std::move(directory)); }).value();
    EXPECT_TRUE(prepare_folder(past()));
  }
  ~ManyLayers() override { store_->abandon(); }

  Past& past() { return disk_.past(); }

  void change_list(const std::function<void(SnapshotList&)>& edit) {
    const DiskScope below(&below_);
    ASSERT_TRUE(past().layers.change_list([&](SnapshotList& list) {
      edit(list);
      return Result<void>();
    }));
  }

  void take() {
    const DiskScope below(&below_);
    const uint32_t number = past().layers.current()->list.next;
    ASSERT_TRUE(past().layers.add(number));
    change_list([&](SnapshotList& list) {
      list.snapshots.push_back({list.next++, Id::random(), fmt::format("s{}", number), 0, false, 1});
    });
  }

  // All files share one bucket.
  unique_fd open(const std::string& name) {
    unique_fd file(disk().openat(store_->root(), name.c_str(), O_RDWR | O_CREAT, 0600));
    Id id = Id::random();
    id.bytes[0] = 1;
    EXPECT_TRUE(get_id(file.get()) || set_id(file.get(), id));
    return file;
  }

  void write(const std::string& name, const std::string& text, uint64_t offset = 0) {
    ASSERT_TRUE(disk().write_all(open(name).get(), std::as_bytes(std::span(text)), offset));
  }

  std::string read(uint32_t snapshot, const std::string& name, uint64_t offset = 0) {
    const SnapshotView view(past(), store_->directories(), snapshot);
    const auto entry = view.lookup(kRootId, name);
    if (!entry) return ::strerrorname_np(entry.error().code);
    std::string text(3, '\0');
    text.resize(view.read({entry->object, kRootId, name}, offset, std::as_writable_bytes(std::span(text))).value());
    return text;
  }

  size_t cost_of_reading(uint32_t snapshot, const std::string& name) {
    const size_t before = below_.folders;
    read(snapshot, name);
    return below_.folders - before;
  }

  ScratchDirectory scratch_;
  FolderCountingDisk below_;
  KeepingDisk disk_{below_};
  const DiskScope scope_{&disk_};
  std::unique_ptr<Store> store_;
};

TEST_F(ManyLayers, OldestSnapshot_WhateverHasChangedSince_CostsAtMostTwiceTheNewest) {
  const std::array names{"unchanged", "appended", "overwritten", "replaced", "image"};
  for (const char* name : names) write(name, "old");
  write("image", "old", kSnapshotsMax * kChunkBytes);
  for (uint32_t number = 1; number <= kSnapshotsMax; ++number) {
    take();
    write("appended", "x", 2 + number);
    write("overwritten", "new");
    write("image", "new", number * kChunkBytes);
    write(fmt::format("made{}", number), "new");
    write("temporary", "new");
    ASSERT_EQ(disk().renameat(store_->root(), "temporary", store_->root(), "replaced"), 0);
  }
  for (const char* name : names) {
    EXPECT_EQ(read(1, name), "old") << name;
    EXPECT_LE(cost_of_reading(1, name), 2 * cost_of_reading(kSnapshotsMax, name)) << name;
  }
  EXPECT_EQ(read(1, "image", kSnapshotsMax * kChunkBytes), "old");
  EXPECT_EQ(read(100, "made99"), "new");
  EXPECT_EQ(read(100, "made100"), "ENOENT");
}

TEST_F(ManyLayers, Hole_IsCutOffAndFilledManySnapshotsLater_StaysAHole) {
  ASSERT_EQ(disk().ftruncate(open("file").get(), 2 * kChunkBytes), 0);
  for (int number = 1; number <= 12; ++number) {
    take();
    ASSERT_EQ(disk().fchmod(open("file").get(), 0600 + number), 0);
    if (number == 5) {
      ASSERT_EQ(disk().ftruncate(open("file").get(), 0), 0);
    }
    if (number == 6) write("file", "new", kChunkBytes);
  }
  EXPECT_EQ(read(1, "file", kChunkBytes), std::string(3, '\0'));
  EXPECT_EQ(read(7, "file", kChunkBytes), "new");
}

TEST_F(ManyLayers, Records_AreMergedIntoAListedLayer_AreFoundAfterEveryStep) {
  for (const char* name : {"a", "b", "c"}) write(name, "old");
  for (int number = 1; number <= 5; ++number) {
    take();
    write("other", "new");
    if (number != 3) continue;
    write("a", "new");
    ASSERT_EQ(disk().unlinkat(store_->root(), "b", 0), 0);
    ASSERT_EQ(disk().renameat(store_->root(), "c", store_->root(), "d"), 0);
  }
  const auto read_all = [&] { return read(1, "a") + read(1, "b") + read(1, "c") + read(1, "d"); };
  ASSERT_EQ(read_all(), "oldoldoldENOENT");
  change_list([](SnapshotList& list) { list.snapshots.erase(list.snapshots.begin() + 2); });
  const auto layer = past().layers.current()->all.at(2);
  const auto run = [&](double /*done*/, const auto& step) {
    return step().map([&] { EXPECT_EQ(read_all(), "oldoldoldENOENT"); });
  };
  ASSERT_TRUE(merge_layer(past(), *layer, run, {}));
  EXPECT_EQ(read_all(), "oldoldoldENOENT");
}

TEST_F(ManyLayers, Record_IsAddedToAListedLayer_IsFound) {
  write("file", "old");
  for (int number = 1; number <= 3; ++number) take();
  ASSERT_EQ(read(1, "file"), "old");
  const DiskScope below(&below_);
  const RecordPaths paths(2, RecordKey::file(get_id_at(store_->root(), "file").value()));
  ASSERT_TRUE(
      past().records.put(*past().layers.current()->all.at(1), paths.state(), {}));  // says that the file is newer
  EXPECT_EQ(read(1, "file"), "ENOENT");
  ASSERT_TRUE(past().records.replace(paths.truncation(), std::as_bytes(std::span("12345678", 8))));
  EXPECT_THAT(past().layers.index()->layers_with(1, paths.truncation()).value(), ::testing::ElementsAre(2, 3));
}

TEST_F(ManyLayers, Layer_IsRemovedAfterACheck_IsMissedByTheNext) {
  for (int number = 1; number <= 3; ++number) take();
  ASSERT_TRUE(SnapshotView(past(), store_->directories(), 1).check());
  ASSERT_EQ(::unlinkat(past().dot, layer_path(2).c_str(), AT_REMOVEDIR), 0);
  EXPECT_EQ(SnapshotView(past(), store_->directories(), 1).check(), fail(EIO));
}

TEST(RecordIndexLimits, RandomRecords_AtEveryLimit_AreNeverMissed) {
  constexpr uint32_t kLayers = 20;
  std::mt19937_64 random(test::begin_with_seed());
  const auto any_path = [&] { return fmt::format("/{}/{}/{}", random() % 3, random() % 4, random() % 12); };
  const ScratchDirectory dot;
  std::map<std::string, std::set<uint32_t>> layers_of;
  const auto make = [&](uint32_t layer, const std::string& within) {
    const std::filesystem::path path = dot / (layer_path(layer) + within).c_str();
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path).close();
    layers_of[within].insert(layer);
  };
  for (int records = 0; records < 1'000; ++records) make(1 + random() % kLayers, any_path());
  LayerNumbers sealed(kLayers - 1);
  std::iota(sealed.begin(), sealed.end(), 1);
  for (const RecordIndex::Limits limits : {RecordIndex::Limits{}, {.bytes_max = 4'096}, {.listed_max = 4}}) {
    RecordIndex index(dot.fd(), sealed, {kLayers}, limits);
    for (int queries = 0; queries < 1'000; ++queries) {
      const std::string within = any_path();
      const auto first = static_cast<uint32_t>(1 + random() % kLayers);
      if (random() % 50 == 0) {
        make(first, within);
        EXPECT_TRUE(index.add(first, layer_path(first) + within));
      }
      std::set<uint32_t> expected(layers_of[within].lower_bound(first), layers_of[within].end());
      expected.insert(kLayers);
      const LayerNumbers found = index.layers_with(first, layer_path(first) + within).value();
      ASSERT_THAT(found, ::testing::IsSupersetOf(expected)) << within;
      const bool has_space = limits.bytes_max > 4'096 && limits.listed_max > 4;
      if (has_space) {
        ASSERT_EQ(found.size(), expected.size()) << within;
      }
      ASSERT_LE(index.bytes(), limits.bytes_max);
    }
  }
  RecordIndex small(dot.fd(), sealed, {kLayers}, {.added_max = 3});
  EXPECT_TRUE(small.add(1, "past/1/a/b/c"));
  EXPECT_FALSE(small.add(1, "past/1/a/b/d"));
}

}  // namespace
}  // namespace voldfs::store::past
