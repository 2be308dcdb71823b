#include <gtest/gtest.h>
#include <sys/xattr.h>

#include <array>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

#include "tests/lib/mount.h"

// A backup of a brick carries the brick's own extended attributes. Restoring it into a mount works all the same.
namespace voldfs::test {
namespace {

std::string attribute_of(const std::filesystem::path& path, const char* name) {
  std::array<char, 64> value{};
  const ssize_t size = ::lgetxattr(path.c_str(), name, value.data(), value.size());
  return size < 0 ? "" : std::string(value.data(), static_cast<size_t>(size));
}

// The commands copy the directory $FROM/d into $TO.
class BrickBackup : public testing::TestWithParam<const char*> {};
INSTANTIATE_TEST_SUITE_P(Tools, BrickBackup,
                         testing::Values("rsync -aHAX $FROM/d $TO/", "cp -a --preserve=xattr $FROM/d $TO/",
                                         "tar -C $FROM --xattrs -c d | tar -C $TO --xattrs --xattrs-include='*' -x"));

TEST_P(BrickBackup, RestoredIntoAMount_GivesNewObjectsWithTheUsersAttributes) {
  MountedVolume volume(1);
  const std::filesystem::path mount = volume.mount(), brick = volume.brick_path(0);
  std::filesystem::create_directories(mount / "d/sub");
  std::filesystem::create_directory(mount / "restored");
  std::filesystem::create_symlink("f", mount / "d/link");
  std::ofstream(mount / "d/f") << "data";
  ASSERT_EQ(::setxattr((mount / "d/f").c_str(), "user.colour", "red", 3, 0), 0);

  const std::filesystem::path said = volume.native() / "said";
  const std::string command =
      "FROM=" + brick.string() + " TO=" + (mount / "restored").string() + "; (" + GetParam() + ") 2>" + said.string();
  ASSERT_EQ(std::system(command.c_str()), 0);  // NOLINT(cert-env33-c,concurrency-mt-unsafe)
  EXPECT_EQ(std::filesystem::file_size(said), 0U);
  EXPECT_EQ(std::filesystem::file_size(mount / "restored/d/link"), 4U);
  EXPECT_EQ(attribute_of(mount / "restored/d/f", "user.colour"), "red");
  for (const char* const path : {"d", "d/f", "d/sub", "d/link"}) {
    EXPECT_NE(attribute_of(brick / "restored" / path, "trusted.voldfs.id"),
              attribute_of(brick / path, "trusted.voldfs.id"));
    EXPECT_EQ(attribute_of(mount / "restored" / path, "trusted.voldfs.id"), "");
  }
}

// The parameter is the attribute that makes a file a link stub.
class BrickBackupStub : public testing::TestWithParam<const char*> {};
INSTANTIATE_TEST_SUITE_P(Marks, BrickBackupStub,
                         testing::Values("trusted.voldfs.link", "trusted.glusterfs.dht.linkto"));

TEST_P(BrickBackupStub, RestoredByRsync_NeverReplacesTheFile) {
  MountedVolume volume(1);
  const std::filesystem::path mount = volume.mount(), backups = volume.native();
  for (const char* const backup : {"data", "stub", "empty"}) std::filesystem::create_directory(backups / backup);
  std::ofstream(backups / "data/f") << "data";
  std::ofstream(backups / "empty/f").close();
  std::ofstream(backups / "stub/f").close();
  std::filesystem::permissions(backups / "stub/f", std::filesystem::perms::sticky_bit);
  ASSERT_EQ(::setxattr((backups / "stub/f").c_str(), GetParam(), "x", 1, 0), 0);
  const auto restore = [&](const char* backup) {
    const std::string command = "rsync -aX " + (backups / backup).string() + "/ " + (mount / "d").string();
    return std::system(command.c_str()) == 0;  // NOLINT(cert-env33-c,concurrency-mt-unsafe)
  };

  EXPECT_TRUE(restore("stub"));
  EXPECT_TRUE(restore("data"));
  EXPECT_FALSE(restore("stub"));
  EXPECT_EQ(std::filesystem::file_size(mount / "d/f"), 4U);
  EXPECT_EQ(std::distance(std::filesystem::directory_iterator(mount / "d"), {}), 1);
  EXPECT_TRUE(restore("empty"));
  EXPECT_EQ(std::filesystem::file_size(mount / "d/f"), 0U);
}

}  // namespace
}  // namespace voldfs::test
