#include "tools/check/repair.h"

#include <sys/xattr.h>

#include <filesystem>
#include <string>

#include "tests/unit/tools/check/checked_volume.h"

namespace voldfs::check {
namespace {

class RepairTest : public CheckedVolume {
 protected:
  struct Made {
    Id id;
    std::string path;  // from a brick's root
  };
  Made top() const { return {dir_, "d"}; }

  // Makes the home of a subdirectory on brick home_. Brick other_ is its backup and has no copy.
  Made make_home(const Made& parent, const std::string& stem, bool is_other_a_member) {
    wire::DirRecord record{};
    record.id = Id::random(), record.parent = parent.id, record.epoch = 1, record.change = 1;
    record.home = home_, record.backup = other_, record.role = wire::kRoleHome | wire::kRoleMember;
    record.set.add(home_);
    if (is_other_a_member) record.set.add(other_);
    Made made{record.id, parent.path + "/" + name_on(parent.id, home_, stem)};
    make_directory(home_, made.path, record);
    edit_record(on(home_, parent), [](wire::DirRecord& above) { ++above.subdirectories; });
    return made;
  }
  std::string on(uint16_t ordinal, const Made& directory) const { return path(ordinal) + "/" + directory.path; }

  void expect_repaired() {
    Findings findings = check();
    EXPECT_FALSE(is_clean(findings, true));
    repair(scan(), map_, findings);
    EXPECT_TRUE(is_clean(findings, true)) << to_text(findings);
    const Findings left = check();
    EXPECT_TRUE(is_clean(left, true)) << to_text(findings) << to_text(left);
  }
  static Id id_at(const std::string& where) { return store::get_id_at(AT_FDCWD, where.c_str()).value_or(Id{}); }
  static void strip(const std::string& where) {
    for (const char* attribute : {store::kXattrId, store::kXattrDir, store::kXattrLink})
      ::lremovexattr(where.c_str(), attribute);
  }
  // The files of "d" lie where they did, and the stub leads to its file.
  void expect_sound_files() {
    for (const std::string& file : {at_home_ + home_file_, elsewhere_ + other_file_, elsewhere_ + stubbed_})
      EXPECT_EQ("content", read_file(file)) << file;
    const auto stub = store::read_xattr_at(AT_FDCWD, (at_home_ + stubbed_).c_str(), store::kXattrLink);
    ASSERT_TRUE(stub.has_value());
    EXPECT_EQ(id_at(elsewhere_ + stubbed_), store::decode_link(*stub)->object);
  }
};

TEST_F(RepairTest, BackupThatIsAlsoTheWayToAnother_IsMadeOnce) {
  const Made outer = make_home(top(), "outer", false);
  const Made inner = make_home(outer, "inner", true);
  expect_repaired();
  EXPECT_EQ(wire::kRoleBackup | wire::kRoleSkeleton, read_record(on(other_, outer)).role);
  EXPECT_EQ(wire::kRoleBackup | wire::kRoleMember, read_record(on(other_, inner)).role);
}

TEST_F(RepairTest, StaleBackupThatBecomesTheWayToAnother_MovesIntoTheTree) {
  const Made outer = make_home(top(), "outer", false);
  expect_repaired();
  EXPECT_FALSE(std::filesystem::exists(on(other_, outer)));
  edit_record(on(home_, outer), [](wire::DirRecord& record) { ++record.change; });
  make_home(outer, "inner", true);
  expect_repaired();
  EXPECT_EQ(wire::kRoleBackup | wire::kRoleSkeleton, read_record(on(other_, outer)).role);
}

TEST_F(RepairTest, RecordOfAHomeDamaged_ComesFromTheCopy_AndHomeKeepsItsMode) {
  ASSERT_EQ(0, ::chmod(at_home_.c_str(), 0750));
  ASSERT_EQ(0, ::setxattr(at_home_.c_str(), store::kXattrDir, "junk", 4, 0));
  expect_repaired();
  expect_sound_files();
  EXPECT_EQ(wire::kRoleHome | wire::kRoleMember, read_record(at_home_).role);
  EXPECT_EQ(std::filesystem::perms(0750), std::filesystem::status(elsewhere_).permissions());
}

TEST_F(RepairTest, BrickRestoredWithoutAttributes_GetsItsIdsBack) {
  const Made below = make_home(top(), "below", false);
  expect_repaired();
  for (const std::string& where : {path(home_), at_home_, at_home_ + home_file_, at_home_ + stubbed_, on(home_, below)})
    strip(where);
  expect_repaired();
  expect_sound_files();
  EXPECT_EQ(kRootId, id_at(path(home_)));
  EXPECT_EQ(dir_, id_at(at_home_));
  EXPECT_EQ(below.id, id_at(on(home_, below)));  // which only its backup knows
}

TEST_F(RepairTest, DirectoryCopiedOnItsBrick_BecomesOneOfItsOwn) {
  const Made copy{{}, name_on(kRootId, home_, "copy")};
  make_directory(home_, copy.path, [&] {
    wire::DirRecord record = read_record(at_home_);
    record.id = Id::random();
    return record;
  }());
  ASSERT_TRUE(store::set_id_at(AT_FDCWD, on(home_, copy).c_str(), dir_).has_value());
  make_file(on(home_, copy) + "/" + home_file_, "copy", id_at(at_home_ + home_file_));
  make_stub(on(home_, copy) + "/" + stubbed_, other_, stubbed_id_);
  expect_repaired();
  expect_sound_files();
  EXPECT_EQ(dir_, id_at(at_home_));
  EXPECT_NE(dir_, id_at(on(home_, copy)));
  EXPECT_EQ("copy", read_file(on(home_, copy) + "/" + home_file_));
  EXPECT_EQ(1U, std::filesystem::hard_link_count(elsewhere_ + stubbed_));
}

TEST_F(RepairTest, SecondCopyAmongTheBackups_Goes) {
  const std::string second = path(other_) + "/.voldfs/backup/00/00";
  std::filesystem::create_directories(second);
  ASSERT_TRUE(store::set_id_at(AT_FDCWD, second.c_str(), dir_).has_value());
  write_record(second, read_record(elsewhere_));
  expect_repaired();
  expect_sound_files();
  EXPECT_FALSE(std::filesystem::exists(second));
}

TEST_F(RepairTest, FileCopiedToAnotherBrick_TheOneThatIsShownKeepsTheId) {
  const Id id = id_at(elsewhere_ + other_file_);
  make_file(at_home_ + other_file_, "copy", id);
  expect_repaired();
  expect_sound_files();
  EXPECT_EQ(id, id_at(elsewhere_ + other_file_));
  EXPECT_EQ("copy", read_file(at_home_ + other_file_));
}

TEST_F(RepairTest, DirectoryMadeByHandOnBothBricks_BecomesOne) {
  const std::string name = name_on(dir_, 2, "new");
  for (const std::string& where : {at_home_ + name, elsewhere_ + name}) {
    std::filesystem::create_directories(where + "/below");
    std::ofstream(where + "/below/" + (where.starts_with(at_home_) ? "one" : "two")) << "by hand";
  }
  expect_repaired();
  EXPECT_FALSE(id_at(at_home_ + name + "/below").is_none());
  EXPECT_EQ(id_at(at_home_ + name + "/below"), id_at(elsewhere_ + name + "/below"));
  EXPECT_EQ("by hand", read_file(at_home_ + name + "/below/one"));
  EXPECT_EQ("by hand", read_file(elsewhere_ + name + "/below/two"));
}

TEST_F(RepairTest, DirectoryWithoutId_StaysSoWhileABrickIsNotNamed) {
  std::filesystem::create_directory(path(1) + "/new");
  auto scans = scan();
  scans.pop_back();
  Findings findings;
  repair(scans, map_, findings);
  EXPECT_TRUE(id_at(path(1) + "/new").is_none());
}

TEST_F(RepairTest, HomeMovedToAnotherDirectory_GoesBack) {
  const Made moved = make_home(top(), "moved", true);
  expect_repaired();
  std::filesystem::rename(on(home_, moved), path(home_) + "/astray");
  expect_repaired();
  EXPECT_EQ(moved.id, id_at(on(home_, moved)));
}

// The brick would list the backup's new name, and a lookup would not find it.
TEST_F(RepairTest, CopyMovedByHand_GoesBack) {
  std::filesystem::rename(path(other_) + "/d", path(other_) + "/" + name_on(kRootId, other_, "astray"));
  Findings findings;
  repair(scan(), map_, findings);
  EXPECT_EQ("0 errors, 0 pending, 0 notes\n", to_text(check()));
  expect_sound_files();
}

TEST_F(RepairTest, HomeMovedToAnotherBrick_BecomesACopy) {
  write_record(elsewhere_, read_record(at_home_));
  expect_repaired();
  expect_sound_files();
  EXPECT_EQ(wire::kRoleBackup | wire::kRoleMember, read_record(elsewhere_).role);
}

TEST_F(RepairTest, SecondStubOfARenamedDirectory_Goes) {
  const std::string name = name_on(kRootId, other_, "renamed");
  const std::string second = path(other_) + "/" + name_on(kRootId, other_, "second");
  std::filesystem::rename(path(home_) + "/d", path(home_) + "/" + name);
  expect_repaired();
  make_stub(second, home_, dir_, wire::ObjectType::kDirectory);
  EXPECT_EQ(1, count(check(), "two-names"));
  expect_repaired();
  EXPECT_FALSE(std::filesystem::exists(second));
  EXPECT_EQ(dir_, id_at(path(home_) + "/" + name));
}

TEST_F(RepairTest, FileWithTheAttributeOfAStub_StaysAFile) {
  ASSERT_EQ(0, ::setxattr((at_home_ + home_file_).c_str(), store::kXattrLink, "junk", 4, 0));
  ASSERT_EQ(0, ::setxattr(elsewhere_.c_str(), store::kXattrName, "junk", 4, 0));
  expect_repaired();
  expect_sound_files();
}

TEST_F(RepairTest, OriginalMovedAsideAndCopiedBack_TheOneUnderTheNameKeepsTheId) {
  std::filesystem::rename(elsewhere_ + stubbed_, elsewhere_ + name_on(dir_, home_, "aside"));
  make_file(elsewhere_ + stubbed_, "content", stubbed_id_);
  expect_repaired();
  expect_sound_files();
  EXPECT_EQ(stubbed_id_, id_at(elsewhere_ + stubbed_));
}

TEST_F(RepairTest, UnreadableMarkAndWrongOpenFile_AreMended) {
  ASSERT_EQ(0, ::setxattr((at_home_ + home_file_).c_str(), store::kXattrLeaving, "junk", 4, 0));
  const std::string id = Id::random().hex();
  make_file(path(1) + "/.voldfs/open/" + id, "kept");
  expect_repaired();
  EXPECT_EQ("kept", read_file(path(1) + "/.voldfs/parked/" + id));
}

}  // namespace
}  // namespace voldfs::check
