#include "dht/prefetch/scans.h"

#include <gtest/gtest.h>

namespace voldfs::dht {
namespace {

class ScansOfLetters : public testing::Test {
 protected:
  static constexpr std::string_view kListed = "qwertyuiopasdfghjklzxcvbnm";

  // In two pages. The inode numbers go from z to a.
  Id list() {
    const Id dir = Id::random();
    for (const size_t begin : {0, 13}) {
      std::vector<Scans::File> page;
      for (const char letter : kListed.substr(begin, 13)) page.push_back({{letter}, uint64_t{'z'} - letter});
      scans_.listed(dir, begin == 0, page);
    }
    return dir;
  }
  std::string predicted(const Id& dir, std::string_view opened) {
    std::string all;
    for (const char letter : opened)
      for (const std::string& name : scans_.opened(dir, {&letter, 1})) all += name;
    return all;
  }

  Scans scans_;
};

TEST_F(ScansOfLetters, EachOrder_IsFollowed) {
  EXPECT_EQ(predicted(list(), "qwe"), "rtyu");
  EXPECT_EQ(predicted(list(), "abd"), "efgh");
  EXPECT_EQ(predicted(list(), "zyx"), "wvut");
}

TEST_F(ScansOfLetters, NoOrder_OrAnUnknownName_PredictsNothing) {
  EXPECT_EQ(predicted(list(), "aqmcx?kk"), "");
  EXPECT_EQ(predicted(Id::random(), "abc"), "");
}

TEST_F(ScansOfLetters, WholeScan_PredictsEachNameOnce_AndSpeaksForTheNextDirectory) {
  EXPECT_EQ(predicted(list(), kListed), kListed.substr(3));
  EXPECT_EQ(predicted(list(), "q"), "wert");
}

TEST_F(ScansOfLetters, BeyondTheBounds_TheOldestDirectoryIsForgotten) {
  const Id first = list();
  for (size_t i = 0; i < Scans::kDirectoriesMax; ++i) list();
  EXPECT_EQ(predicted(first, "abc"), "");
  const Id second = list();
  scans_.listed(Id::random(), true, std::vector<Scans::File>(Scans::kFilesMax + 1));
  EXPECT_EQ(predicted(second, "abc"), "");
}

}  // namespace
}  // namespace voldfs::dht
