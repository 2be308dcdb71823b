#include "brick/store/tables/name_tally.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "brick/base/config/quota_table.h"
#include "tests/lib/seed.h"

namespace voldfs::store {
namespace {

// Quota 2 lies in 1.
bool lies_in_quota(uint32_t inner, uint32_t outer) {
  return inner == outer || outer == kWholeVolume || (inner == 2 && outer == 1);
}

TEST(NameTally, AnyLinksRenamesAndUnlinks_LeaveAnInnermostQuotaWithAName) {
  std::mt19937_64 random(test::begin_with_seed());
  std::vector<uint32_t> names{kWholeVolume};
  NameTally tally(kWholeVolume, 1, {});
  for (int step = 0; step < 20'000; ++step) {
    tally = NameTally(tally.label(), names.size(), tally.others());  // as it is stored
    std::ranges::shuffle(names, random);
    const auto to = static_cast<uint32_t>(random() % 5);
    if (random() % 3 == 0) {
      tally.move(std::exchange(names.back(), to), to);
    } else if (random() % 6 >= names.size() - 1) {
      tally.add(names.emplace_back(to));
    } else {
      tally.remove(names.back());
      names.pop_back();
    }
    tally.prefer_inner(lies_in_quota);
    ASSERT_NE(std::ranges::count(names, tally.label()), 0) << step;
    for (const uint32_t quota : names) ASSERT_TRUE(quota == tally.label() || !lies_in_quota(quota, tally.label()));
  }
}

TEST(NameTally, NumbersThatAreTooHigh_NeverTakeTheLastName) {
  const std::array<NameTally::Share, 2> others{{{3, 7}, {4, UINT32_MAX}}};
  NameTally tally(1, 2, others);
  for (int i = 0; i < 5; ++i) tally.remove(9);
  EXPECT_EQ(tally.label(), 3U);
  EXPECT_FALSE(tally.is_mixed());
}

}  // namespace

}  // namespace voldfs::store
