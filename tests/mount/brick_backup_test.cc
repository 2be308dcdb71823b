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

}  // namespace
}  // namespace voldfs::test
