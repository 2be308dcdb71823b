#include "tools/check/export.h"

#include <sys/mount.h>

#include "brick/base/disk/listing.h"
#include "tests/unit/tools/check/checked_volume.h"

namespace voldfs::check {
namespace {

class ExportTest : public CheckedVolume {
 protected:
  ~ExportTest() override {
    if (!disk_.empty()) {
      EXPECT_EQ(0, ::umount2(disk_.c_str(), MNT_DETACH));
    }
  }
  // Another file system than that of the bricks.
  const std::string& make_disk(const char* options) {
    const std::string at = scratch_ / "disk";
    EXPECT_EQ(0, ::mkdir(at.c_str(), 0755));
    EXPECT_EQ(0, ::mount("tmpfs", at.c_str(), "tmpfs", 0, options));
    return disk_ = at;
  }

 private:
  std::string disk_;
};

TEST_F(ExportTest, HasThePlainFilesAndNothingElse) {
  ASSERT_EQ(0, ::symlink("target", (at_home_ + "link").c_str()));
  ASSERT_EQ(0, ::chmod((at_home_ + home_file_).c_str(), 0640));
  ASSERT_EQ(0, ::chown((at_home_ + home_file_).c_str(), 1000, 1001));
  ASSERT_TRUE(
      store::set_xattr_at(AT_FDCWD, (at_home_ + home_file_).c_str(), "user.kept", std::as_bytes(std::span("1", 1)))
          .has_value());
  ASSERT_EQ(0, ::link((at_home_ + home_file_).c_str(), (at_home_ + "hard").c_str()));
  ASSERT_EQ(0, ::truncate((elsewhere_ + other_file_).c_str(), 10 << 20));
  const std::string copy = scratch_ / "copy";
  auto findings = export_files(scan(), map_, copy);
  ASSERT_TRUE(findings.has_value()) << findings.error();
  EXPECT_TRUE(findings->empty()) << to_text(*findings);

  const auto names = *names_in(AT_FDCWD, (copy + "/d").c_str());
  std::vector<std::string> expected{home_file_, other_file_, stubbed_, "link", "hard"};
  std::sort(expected.begin(), expected.end());
  EXPECT_EQ(expected, names);
  EXPECT_EQ(1u, names_in(AT_FDCWD, copy.c_str())->size());
  struct stat file {};
  struct stat hard {};
  struct stat sparse {};
  struct stat stubbed {};
  ASSERT_EQ(0, ::stat((copy + "/d/" + home_file_).c_str(), &file));
  ASSERT_EQ(0, ::stat((copy + "/d/hard").c_str(), &hard));
  ASSERT_EQ(0, ::stat((copy + "/d/" + other_file_).c_str(), &sparse));
  ASSERT_EQ(0, ::stat((copy + "/d/" + stubbed_).c_str(), &stubbed));
  EXPECT_EQ(0640u, file.st_mode & 07777);
  EXPECT_EQ(1001u, file.st_gid);
  EXPECT_EQ(file.st_ino, hard.st_ino);
  EXPECT_EQ(7, stubbed.st_size) << "the file, not its stub";
  EXPECT_EQ(10 << 20, sparse.st_size);
  EXPECT_LT(sparse.st_blocks, 64) << "holes stay holes";
  EXPECT_EQ(std::string("user.kept") + '\0', *store::list_xattrs_at(AT_FDCWD, (copy + "/d/" + home_file_).c_str()));
  EXPECT_FALSE(export_files(scan(), map_, copy).has_value()) << "it is not empty any more";
}

// Of a volume on several servers, on one of them.
TEST_F(ExportTest, BrickAlone_DirectoriesHaveTheAttributesOfItsCopies) {
  for (const std::string& name : {other_file_, stubbed_}) ASSERT_EQ(0, ::unlink((elsewhere_ + name).c_str()));
  wire::DirRecord record = read_record(elsewhere_);
  record.id = Id::random(), record.parent = dir_, record.home = other_,
  record.role = wire::kRoleHome | wire::kRoleMember;
  make_directory(other_, "d/below", record);
  make_file(elsewhere_ + "below/file");
  ASSERT_EQ(0, ::chown(elsewhere_.c_str(), 1000, 1001));
  ASSERT_EQ(0, ::chmod(elsewhere_.c_str(), 0750));
  auto scans = scan();
  scans.erase(scans.begin() + home_ - 1);
  auto findings = export_files(scans, map_, scratch_ / "copy");
  ASSERT_TRUE(findings.has_value()) << findings.error();
  EXPECT_EQ("content", read_file(scratch_ / "copy/d/below/file"));
  struct stat copy {};
  ASSERT_EQ(0, ::stat((scratch_ / "copy/d").c_str(), &copy));
  EXPECT_EQ(0750u, copy.st_mode & 07777);
  EXPECT_EQ(1000u, copy.st_uid);
}

TEST_F(ExportTest, SameNameOnTwoBricks_HasWhatAMountShows_AndTheOther) {
  for (const std::string& where : {at_home_, elsewhere_}) edit_record(where, [](auto& record) { record.epoch = 0; });
  const std::string file = name_on(dir_, 2, "file"), linked = name_on(dir_, 2, "link"),
                    mixed = name_on(dir_, 2, "mixed");
  for (uint16_t ordinal = 1; ordinal <= kBricks; ++ordinal) {
    const std::string dir = path(ordinal) + "/d/", own = std::to_string(ordinal);
    for (const std::string& name : {file, linked}) std::ofstream(dir + name) << own;
    ASSERT_EQ(0, ::link((dir + linked).c_str(), (dir + "hard" + own).c_str()));
  }
  ASSERT_EQ(0, ::mkdir((path(1) + "/d/" + mixed).c_str(), 0755));
  std::ofstream(path(1) + "/d/" + mixed + "/below") << "below";
  std::ofstream(path(2) + "/d/" + mixed) << "2";
  auto findings = export_files(scan(), map_, scratch_ / "copy");
  ASSERT_TRUE(findings.has_value()) << findings.error();
  const std::string copy = scratch_ / "copy/d/";
  EXPECT_EQ("2", read_file(copy + file));
  EXPECT_EQ("1", read_file(copy + file + ".~1~"));
  EXPECT_EQ("2", read_file(copy + linked));
  EXPECT_EQ("1", read_file(copy + linked + ".~1~"));
  EXPECT_EQ("1", read_file(copy + "hard1"));
  EXPECT_EQ("2", read_file(copy + "hard2"));
  EXPECT_EQ("below", read_file(copy + mixed + "/below"));
  EXPECT_EQ("2", read_file(copy + mixed + ".~1~"));
  EXPECT_EQ(3, count(*findings, "export-conflict")) << to_text(*findings);
  EXPECT_TRUE(is_clean(*findings, true));
}

TEST_F(ExportTest, HasWhatWasParked) {
  const std::string parked = path(home_) + "/.voldfs/parked/";
  const Id named = Id::random(), waits = Id::random();
  make_file(parked + named.hex(), "named", named);
  const store::Leaving mark{dir_, {}, {}, "file"};
  ASSERT_TRUE(
      store::set_xattr_at(AT_FDCWD, (parked + named.hex()).c_str(), store::kXattrName, store::encode_leaving(mark))
          .has_value());
  std::ofstream(parked + "nameless") << "nameless";
  make_file(parked + waits.hex(), "waits", waits);
  const std::string stub = name_on(dir_, other_, "stub");
  make_stub(elsewhere_ + stub, home_, waits);
  wire::DirRecord record = read_record(at_home_);
  record.id = Id::random();
  make_directory(home_, ".voldfs/parked/" + record.id.hex(), record);
  make_file(parked + record.id.hex() + "/below", "below");

  auto findings = export_files(scan(), map_, scratch_ / "copy");
  ASSERT_TRUE(findings.has_value()) << findings.error();
  const std::string copy = scratch_ / "copy";
  EXPECT_EQ("named", read_file(copy + "/voldfs-parked/d/file"));
  EXPECT_EQ("nameless", read_file(copy + "/voldfs-parked/nameless"));
  EXPECT_EQ("below", read_file(copy + "/voldfs-parked/" + record.id.hex() + "/below"));
  EXPECT_EQ("waits", read_file(copy + "/d/" + stub));
  EXPECT_EQ(3, count(*findings, "export-parked")) << to_text(*findings);
  EXPECT_TRUE(is_clean(*findings, true));
}

TEST_F(ExportTest, WhatCouldNotBeRead_IsAnError) {
  auto scans = scan();
  scans[0]->find_unreadable("/e", "cannot be listed");
  auto findings = export_files(scans, map_, scratch_ / "copy");
  ASSERT_TRUE(findings.has_value()) << findings.error();
  EXPECT_FALSE(is_clean(*findings, false));
}

TEST_F(ExportTest, ToAnotherFileSystem_HasTheData) {
  const std::string copy = make_disk("size=16m") + "/copy";
  const std::string content = std::string(3 << 20, 'a') + "end";
  make_file(at_home_ + home_file_, content);
  ASSERT_EQ(0, ::truncate((elsewhere_ + other_file_).c_str(), 10 << 20));
  ASSERT_EQ(0, ::chmod((at_home_ + home_file_).c_str(), 0640));
  auto findings = export_files(scan(), map_, copy);
  ASSERT_TRUE(findings.has_value()) << findings.error();
  EXPECT_TRUE(findings->empty()) << to_text(*findings);
  EXPECT_TRUE(read_file(copy + "/d/" + home_file_) == content);
  EXPECT_EQ("content", read_file(copy + "/d/" + other_file_).substr(0, 7));
  struct stat file {};
  struct stat sparse {};
  ASSERT_EQ(0, ::stat((copy + "/d/" + home_file_).c_str(), &file));
  ASSERT_EQ(0, ::stat((copy + "/d/" + other_file_).c_str(), &sparse));
  EXPECT_EQ(0640u, file.st_mode & 07777);
  EXPECT_EQ(10 << 20, sparse.st_size);
  EXPECT_LT(sparse.st_blocks, 64) << "holes stay holes";
}

TEST_F(ExportTest, ToAFullDisk_LeavesNoFileWithoutItsData) {
  const std::string copy = make_disk("size=1m") + "/copy";
  make_file(at_home_ + home_file_, std::string(3 << 20, 'a'));
  auto findings = export_files(scan(), map_, copy);
  const auto names = names_in(AT_FDCWD, (copy + "/d").c_str());
  ASSERT_TRUE(findings.has_value()) << findings.error();
  EXPECT_FALSE(is_clean(*findings, false));
  ASSERT_TRUE(names.has_value());
  EXPECT_EQ(0, std::count(names->begin(), names->end(), home_file_));
}

}  // namespace
}  // namespace voldfs::check
