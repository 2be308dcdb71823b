#include "brick/base/disk/listing.h"

#include <gmock/gmock.h>

#include <filesystem>

#include "tests/lib/private_directory.h"

namespace voldfs {
namespace {

class Listing : public testing::Test {
 protected:
  Listing() {
    for (const char* name : {"b", ".hidden", "a"}) std::filesystem::create_directory(top_ / name);
  }
  const test::PrivateDirectory top_;
};

TEST_F(Listing, Names_AskedTwice_AreAllAndSorted) {
  for (int i = 0; i < 2; ++i) EXPECT_THAT(names_in(top_.fd()).value(), testing::ElementsAre(".hidden", "a", "b"));
}

TEST_F(Listing, Names_OfALinkOrOfNothing_AreRefused) {
  std::filesystem::create_directory_symlink("a", top_ / "link");
  EXPECT_FALSE(names_in(top_.fd(), "link"));
  EXPECT_FALSE(names_in(top_.fd(), "missing"));
}

TEST_F(Listing, Walk_GivesPaths_AndEntersNeitherLinksNorWhatIsSkipped) {
  for (const char* path : {"a/x/y", "a/z", "b/skipped"}) std::filesystem::create_directories(top_ / path);
  std::filesystem::create_directory_symlink("a", top_ / "link");
  std::vector<std::string> paths;
  EXPECT_TRUE(walk_tree(top_.fd(), ".", [&](const WalkedEntry& entry) {
    return paths.emplace_back(entry.path) == "/b" ? Walk::kSkipBelow : Walk::kGoOn;
  }));
  EXPECT_THAT(paths, testing::UnorderedElementsAre("/.hidden", "/a", "/a/x", "/a/x/y", "/a/z", "/b", "/link"));
  EXPECT_FALSE(walk_tree(top_.fd(), ".", [](const WalkedEntry&) { return Walk::kStop; }));
}

TEST_F(Listing, Visitor_Stops_IsNotCalledAgain) {
  int calls = 0;
  EXPECT_TRUE(each_entry(top_.fd(), ".", [&](const dirent&) { return ++calls < 2; }));
  EXPECT_EQ(calls, 2);
}

TEST_F(Listing, Visitor_LeavesErrnoSet_IsNoError) {
  EXPECT_TRUE(each_entry(top_.fd(), ".", [](const dirent&) {
    errno = EIO;
    return true;
  }));
}

}  // namespace
}  // namespace voldfs
