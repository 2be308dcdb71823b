#include "mgmt/member/identity.h"

#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>

#include "tests/lib/private_directory.h"

namespace voldfs::mgmt {
namespace {

TEST(IdentityTest, MissingWithADamagedCopy_IsNotMadeAnewUntilTheCopyIsRemoved) {
  const test::PrivateDirectory directory;
  const std::string& top = directory.path();
  const std::string path = top + "/node.json", copy = top + "/copy.json";
  std::ofstream(copy) << "{";
  const auto refused = load_or_make_identity(path, copy, "name");
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error(), testing::HasSubstr("Remove the copy"));
  EXPECT_FALSE(std::filesystem::exists(path));
  std::filesystem::remove(copy);
  EXPECT_TRUE(load_or_make_identity(path, copy, "name"));
}

}  // namespace
}  // namespace voldfs::mgmt
