#include <gtest/gtest.h>

#include <fstream>

#include "tests/lib/private_directory.h"
#include "tests/lib/programs.h"
#include "tools/ctl/cluster/replicas/kept_copy.h"

namespace voldfs::ctl {
namespace {

TEST(KeptCopy, Ranges_ReplaceOnlyWhatWasKept_ZerosIncluded) {
  constexpr size_t kBlock = 65'536;
  const test::PrivateDirectory directory;
  const std::string copy = directory.path() + "/copy", file = directory.path() + "/file",
                    link = directory.path() + "/link";
  const std::string present(kBlock, 'p'), zeros(kBlock, '\0'), kept(kBlock, 'k');
  std::ofstream(copy).seekp(kBlock) << zeros << kept;
  EXPECT_EQ(restore_kept_copy(copy, file, false), fail(ENOENT));

  std::ofstream(file) << present << present << present << present;
  std::filesystem::create_symlink(file, link);
  EXPECT_EQ(restore_kept_copy(copy, link, true), fail(ELOOP));
  ASSERT_TRUE(restore_kept_copy(copy, file, false));
  EXPECT_TRUE(test::read_text(file) == present + zeros + kept + present);
  ASSERT_TRUE(restore_kept_copy(copy, file, true));
  EXPECT_TRUE(test::read_text(file) == zeros + zeros + kept);
}

}  // namespace

}  // namespace voldfs::ctl
