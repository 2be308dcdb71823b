#include "dht/node/known_names.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

namespace voldfs::dht {
namespace {

// Memory has a bound over all directories.
TEST(KnownNames, OfVeryManyDirectories_LaterOnesAreUnknown_UntilOthersAreForgotten) {
  constexpr int kNames = 16'000;
  const auto listed = [] {
    auto names = std::make_unique<KnownNames>();
    names->begin();
    for (int i = 0; i < kNames; ++i) names->has(std::to_string(i));
    names->complete({Grant{1, 1, 1, true}});
    return names;
  };
  const auto is_known = [](const KnownNames& names) { return !names.grants_of_missing("missing").empty(); };
  std::vector<std::unique_ptr<KnownNames>> directories;
  do directories.push_back(listed());
  while (is_known(*directories.back()) && directories.size() < 1'000);
  EXPECT_GT(directories.size(), 100u);
  EXPECT_FALSE(is_known(*directories.back()));
  directories.clear();
  EXPECT_TRUE(is_known(*listed()));
}

constexpr Grant kOfSecond{.sequence = 1, .generation = 1, .brick = 2, .may_be_kept = true};

TEST(KnownNames, PartOfOneBrick_SpeaksOfItsOtherNamesAlone) {
  KnownNames names;
  names.will_have("being made");
  const uint32_t begun = names.begin_part();
  names.has("listed");
  EXPECT_FALSE(names.grant_of_missing("other", 2).may_be_kept);
  names.complete_part(begun, kOfSecond);
  EXPECT_TRUE(names.grant_of_missing("other", 2).may_be_kept);
  EXPECT_FALSE(names.grant_of_missing("other", 1).may_be_kept);
  EXPECT_FALSE(names.grant_of_missing("listed", 2).may_be_kept);
  EXPECT_FALSE(names.grant_of_missing("being made", 2).may_be_kept);
}

TEST(KnownNames, WholeListingBeginsDuringAPart_ThePartProvesNothing) {
  KnownNames names;
  const uint32_t begun = names.begin_part();
  names.has("listed");
  names.begin();
  names.complete_part(begun, kOfSecond);
  EXPECT_FALSE(names.grant_of_missing("listed", 2).may_be_kept);
}

TEST(KnownNames, PartBeginsDuringAWholeListing_ThatLosesNothing) {
  KnownNames names;
  names.begin();
  names.has("listed");
  names.begin_part();
  names.complete({kOfSecond});
  EXPECT_TRUE(names.grants_of_missing("listed").empty());
}

}  // namespace
}  // namespace voldfs::dht
