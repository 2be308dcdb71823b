#include "brick/store/tables/quota_accounts.h"

#include <gtest/gtest.h>

namespace voldfs::store {
namespace {

// Quota 2 is nested in quota 1, and contains 5 blocks. Quota 3 is empty.
class QuotaAccountsTest : public testing::Test {
 protected:
  QuotaAccountsTest() {
    for (uint32_t number = 0; number <= 3; ++number) accounts_.by_number()[number].quota = {number, Id::random()};
    accounts_.nest(2, 1);
    accounts_.replace_charge({}, {2, {.blocks = 5}});
  }

  std::vector<uint64_t> blocks() const {
    std::vector<uint64_t> all;
    all.reserve(accounts_.by_number().size());
    for (const auto& [number, account] : accounts_.by_number()) all.push_back(account.used.blocks);
    return all;
  }

  QuotaAccounts accounts_;
};

TEST_F(QuotaAccountsTest, Charge_CountsForAllEnclosingQuotas) {
  EXPECT_EQ(blocks(), (std::vector<uint64_t>{5, 5, 5, 0}));
  accounts_.replace_charge({2, {.blocks = 5}}, {kUncounted, {.blocks = 5}});
  EXPECT_EQ(blocks(), (std::vector<uint64_t>{0, 0, 0, 0}));
}

TEST_F(QuotaAccountsTest, UnchangedCharge_KeepsTheSequence) {
  const uint64_t sequence = accounts_.sequence();
  accounts_.replace_charge({2, {.blocks = 5}}, {2, {.blocks = 5}});
  EXPECT_EQ(accounts_.sequence(), sequence);
}

TEST_F(QuotaAccountsTest, Nest_MovesTheUsage) {
  accounts_.nest(2, 3);
  EXPECT_EQ(blocks(), (std::vector<uint64_t>{5, 0, 5, 5}));
}

TEST_F(QuotaAccountsTest, Close_ReturnsOnlyNestedQuotas) {
  const Id directory = accounts_.by_number().at(2).quota.directory;
  const auto closed = accounts_.close({2, 3});
  ASSERT_EQ(closed.size(), 1U);
  EXPECT_EQ(closed[0].directory, directory);
  EXPECT_EQ(closed[0].heir, 1U);
  EXPECT_EQ(blocks(), (std::vector<uint64_t>{5, 0}));  // Quota 1 gets the blocks back when they are relabeled.
}

}  // namespace
}  // namespace voldfs::store
