#include "mgmt/control/derived_files.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include "tests/lib/private_directory.h"

namespace voldfs::mgmt {
namespace {

class DerivedFilesTest : public testing::Test {
 protected:
  // Runs one pass, and returns whether it generated the content.
  bool pass(uint64_t source) {
    files_.write(path_, source, 0644, [&] { return std::to_string(source); });
    files_.flush();
    return files_.take_generated();
  }

  const test::PrivateDirectory directory_;
  const std::string path_ = directory_ / "file";
  DerivedFiles files_;
};

TEST_F(DerivedFilesTest, Write_GeneratesOnlyForANewSource) {
  EXPECT_TRUE(pass(1));
  EXPECT_FALSE(pass(1));
  EXPECT_TRUE(pass(2));
  EXPECT_EQ(read_file(path_).value_or(""), "2");
}

TEST_F(DerivedFilesTest, Write_FileWasEditedOrRemoved_RestoresIt) {
  pass(1);
  ASSERT_TRUE(write_file(path_, "edited", 0644));
  pass(1);
  EXPECT_EQ(read_file(path_).value_or(""), "1");
  ASSERT_EQ(::unlink(path_.c_str()), 0);
  pass(1);
  EXPECT_EQ(read_file(path_).value_or(""), "1");
}

}  // namespace
}  // namespace voldfs::mgmt
