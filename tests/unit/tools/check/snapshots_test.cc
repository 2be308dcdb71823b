#include "tools/check/snapshots.h"

#include <filesystem>

#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/past/list_file.h"
#include "brick/store/past/records.h"
#include "tests/unit/tools/check/checked_volume.h"
#include "tools/check/compare.h"
#include "tools/check/export.h"
#include "tools/check/repair.h"

namespace voldfs::check {
namespace {

// Has the snapshots 1 and 2. After the first, the file "old" of brick home_ was overwritten. After the second it was
// removed.
class SnapshotCheckTest : public CheckedVolume {
 protected:
  using Key = store::past::RecordKey;
  using Paths = store::past::RecordPaths;

  SnapshotCheckTest() {
    for (const uint16_t ordinal : {home_, other_}) {
      for (const char* folder : {"past/tmp", "past/1", "past/2"})
        std::filesystem::create_directories(in_dot(folder, ordinal));
      save_list(ordinal);
    }
    const std::string kept = prepared(Paths(2, Key::file(file_)).retained_inode());
    make_file(kept, "later", store::kRemovedId);
    put(Paths(1, Key::file(file_)).state(), state_of(kept));
    std::ofstream(prepared(Paths(1, Key::file(file_)).chunk(0))) << "first";
    put(Paths(2, Key::directory(dir_)).state(), state_of(at_home_));
    wire::Link occupant{};
    occupant.object = file_, occupant.type = wire::ObjectType::kFile;
    put(Paths(2, Key::directory(dir_)).names() + "/old", store::past::encode_occupant(occupant));
    put(Paths(2, Key::directory(dir_)).names() + "/new", {});
  }

  std::string in_dot(const std::string& name, uint16_t ordinal) const { return path(ordinal) + "/.voldfs/" + name; }
  unique_fd dot(uint16_t ordinal) const { return unique_fd(::open(in_dot("", ordinal).c_str(), O_RDONLY | O_CLOEXEC)); }
  void erase(const std::string& record) const { std::filesystem::remove_all(in_dot(record, home_)); }
  // Returns the record's whole path, at which nothing is, in a folder that exists.
  std::string prepared(const std::string& record) const {
    erase(record);
    std::filesystem::create_directories(std::filesystem::path(in_dot(record, home_)).parent_path());
    return in_dot(record, home_);
  }
  void put(const std::string& record, const store::Bytes& value) const {
    if (value.empty()) std::ofstream(prepared(record)).close();
    else std::filesystem::create_symlink(store::past::encode_value(value), prepared(record));
  }
  static store::Bytes state_of(const std::string& where) {
    const unique_fd fd(::open(where.c_str(), O_RDONLY | O_CLOEXEC));
    return store::past::InodeState::of_inode(fd.get()).value().encode();
  }
  void save_list(uint16_t ordinal) const { ASSERT_TRUE(store::past::write_list(dot(ordinal).get(), list_)); }
  void expect_broken_through(uint32_t number) const {
    for (const uint16_t ordinal : {home_, other_})
      EXPECT_EQ(store::past::read_list(dot(ordinal).get()).value().broken_through, number);
  }
  bool is_repaired(Snapshots snapshots) {
    Findings findings = check();
    repair(scan(), map_, findings, snapshots);
    EXPECT_EQ(is_clean(findings, false), is_clean(check(), false)) << to_text(findings);
    return is_clean(findings, false);
  }

  const Id file_ = Id::random();
  const store::Bytes garbage_ = store::Bytes(3);
  SnapshotList list_{3, 0, {{1, Id::random(), "one", 0, false, kBricks}, {2, Id::random(), "two", 0, false, kBricks}}};
};

TEST_F(SnapshotCheckTest, Check_SoundLayers_FindsNothing) {
  put(Paths(2, Key::directory(dir_)).retained_inode(), {});
  put(Paths(2, Key::file(Id::random())).state(), {});
  put(Paths(1, Key::file(file_)).truncation(), store::Bytes(sizeof(uint64_t)));
  put(Paths(1, Key::file(file_)).chunk(5000), {});
  EXPECT_EQ(to_text(check()), to_text({}));
}

TEST_F(SnapshotCheckTest, Check_DamagedList_IsAnError) {
  std::ofstream(prepared("past/list")) << "damaged";
  expect_error("snapshot-list");
}

TEST_F(SnapshotCheckTest, Check_MissingLayer_IsAnErrorUnlessTheBrickIsYounger) {
  std::filesystem::remove_all(in_dot("past/1", kBricks));
  expect_error("snapshot-layer");
  list_.snapshots.front().last_ordinal = 1;
  save_list(home_), save_list(other_);
  EXPECT_EQ(to_text(check()), to_text({}));
}

TEST_F(SnapshotCheckTest, Check_BrickWithoutItsPast_LacksTheLayersThatOthersList) {
  erase("past");
  EXPECT_EQ(count(check(), "snapshot-layer"), 2);
  EXPECT_TRUE(is_repaired(Snapshots::kMayBreak));
}

TEST_F(SnapshotCheckTest, Check_ListThatIsBehind_IsANote) {
  ++list_.next;
  save_list(other_);
  expect(Severity::kNote, "snapshot-list");
}

TEST_F(SnapshotCheckTest, Check_TwoSnapshotsWithOneNumber_IsAnError) {
  list_.snapshots.back().id = Id::random();
  save_list(other_);
  EXPECT_FALSE(is_clean(check(), false));
}

TEST_F(SnapshotCheckTest, Check_MalformedRecords_AreErrors) {
  const Paths file(1, Key::file(file_)), dir(2, Key::directory(dir_));
  for (const std::string& record :
       {Paths(1, Key::directory(dir_)).state(), file.handle(), file.truncation(), file.chunks(), file.chunks() + "/7/1",
        file.state() + ".x", dir.names() + "/x", dir.pending_renames() + "/x", std::string("past/1/x"),
        "past/1/xx/" + file_.hex()}) {
    SCOPED_TRACE(record);
    put(record, garbage_);
    expect_error("snapshot-record");
    erase(record);
  }
}

TEST_F(SnapshotCheckTest, Check_ChunkWithoutItsState_IsAnError) {
  erase(Paths(1, Key::file(file_)).state());
  expect_error("snapshot-state");
}

TEST_F(SnapshotCheckTest, Check_KeptInodeWithoutItsMark_IsAnError) {
  put(Paths(2, Key::file(file_)).retained_inode(), {});
  expect_error("snapshot-inode");
}

TEST_F(SnapshotCheckTest, Check_KeptInodeIsMissing_ItsRecordsDangleUnlessItIsOnItsWay) {
  erase(Paths(2, Key::file(file_)).retained_inode());
  expect_error("snapshot-dangling");
  EXPECT_EQ(check().size(), 2U);
  make_file(prepared("past/tmp/" + file_.hex() + ".removed"), "later", file_);
  expect(Severity::kPending, "snapshot-tmp");
}

TEST_F(SnapshotCheckTest, Check_HandleOfAFileThatNoSnapshotHas_FindsNothing) {
  wire::Handle handle{};
  handle.size = 8;
  put(Paths(1, Key::file(Id::random())).handle(), store::past::encode_handle(handle));
  EXPECT_EQ(to_text(check()), to_text({}));
}

TEST_F(SnapshotCheckTest, Check_HalfMergedLayer_IsANote) {
  list_.snapshots.pop_back();
  save_list(home_), save_list(other_);
  std::filesystem::rename(in_dot(Paths(2, Key::file(file_)).retained_inode(), home_),
                          prepared(Paths(1, Key::file(file_)).retained_inode()));
  expect(Severity::kNote, "snapshot-unlisted");
}

TEST_F(SnapshotCheckTest, Check_LostChunk_IsANote) {
  put(Paths(1, Key::file(file_)).chunk(1), garbage_);
  expect(Severity::kNote, "snapshot-piece");
}

TEST_F(SnapshotCheckTest, Compare_OtherBytesInAChunk_Differ) {
  const std::string chunk = Paths(1, Key::file(file_)).chunk(0);
  std::filesystem::create_directories(std::filesystem::path(in_dot(chunk, other_)).parent_path());
  std::ofstream(in_dot(chunk, other_)) << "firsT";
  const Findings findings = compare_trees(path(home_), path(other_));
  const auto found = std::ranges::find(findings, "/.voldfs/" + chunk, &Finding::path);
  ASSERT_NE(found, findings.end());
  EXPECT_NE(found->sentence.find("data at byte 4"), std::string::npos);
}

TEST_F(SnapshotCheckTest, Export_KeptFile_IsLeftOut) {
  EXPECT_EQ(to_text(export_files(scan(), map_, scratch_ / "export").value()), to_text({}));
  const std::filesystem::recursive_directory_iterator exported(scratch_ / "export");
  EXPECT_EQ(std::distance(begin(exported), end(exported)), 4);  // "d" and its live files
}

TEST_F(SnapshotCheckTest, Repair_OfIndexAndCounters_BreaksNothing) {
  for (const Snapshots snapshots : {Snapshots::kSpare, Snapshots::kMayBreak}) {
    erase("index/" + dir_.hex().substr(0, 2) + "/" + dir_.hex());
    edit_record(at_home_, [](wire::DirRecord& record) { ++record.subdirectories; });
    make_file(prepared("tmp/replaced"));
    EXPECT_TRUE(is_repaired(snapshots));
    EXPECT_EQ(read_file(in_dot("tmp/replaced", home_)), "content");
    expect_broken_through(0);
  }
}

TEST_F(SnapshotCheckTest, Repair_OfAName_HappensOnlyOnceAllAreBroken) {
  std::filesystem::remove(elsewhere_ + stubbed_);
  EXPECT_FALSE(is_repaired(Snapshots::kSpare));
  expect_error("stub-dangling");
  EXPECT_TRUE(is_repaired(Snapshots::kMayBreak));
  expect(Severity::kNote, "snapshot-broken");
  expect_broken_through(2);
}

TEST_F(SnapshotCheckTest, Repair_ListCannotBeChanged_LeavesTheNames) {
  std::filesystem::remove(elsewhere_ + stubbed_);
  std::filesystem::create_directory(prepared("past/list"));
  EXPECT_FALSE(is_repaired(Snapshots::kMayBreak));
  EXPECT_EQ(count(check(), "stub-dangling"), 1);
}

TEST_F(SnapshotCheckTest, Repair_OfADamagedLayer_SparesLaterSnapshots) {
  put(Paths(1, Key::file(file_)).state(), garbage_);
  EXPECT_FALSE(is_repaired(Snapshots::kSpare));
  EXPECT_TRUE(is_repaired(Snapshots::kMayBreak));
  expect_broken_through(1);
}

}  // namespace
}  // namespace voldfs::check
