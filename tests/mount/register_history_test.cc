#include "tests/mount/register_history.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <vector>

#include "tests/lib/seed.h"

namespace voldfs::test {
namespace {

class RegisterHistory : public testing::Test {
 protected:
  using History = std::vector<RegisterAccess>;

  static RegisterAccess write(uint64_t value, int64_t begin, int64_t end) { return {true, value, begin, end}; }
  static RegisterAccess read(uint64_t value, int64_t begin, int64_t end) { return {false, value, begin, end}; }
  static bool passes(const History& history) { return find_linearizability_violation(history).empty(); }

  // The definition itself: some order of the accesses agrees with time and with a register that has `value`.
  static bool has_legal_order(const History& history, uint64_t value) {
    for (size_t i = 0; i < history.size(); ++i) {
      const RegisterAccess& first = history[i];
      if (!first.is_write && first.value != value) continue;
      if (std::ranges::any_of(history, [&](const RegisterAccess& other) { return other.end < first.begin; })) continue;
      History rest = history;
      rest.erase(rest.begin() + static_cast<ptrdiff_t>(i));
      if (has_legal_order(rest, first.value)) return true;
    }
    return history.empty();
  }
};

TEST_F(RegisterHistory, ReadsDuringAWrite_SeeOldThenNew_Passes) {
  EXPECT_TRUE(passes({write(1, 1, 9), read(0, 2, 3), read(1, 4, 5), read(1, 10, 11)}));
}

TEST_F(RegisterHistory, FaultsOfAFailover_AreFound) {
  EXPECT_FALSE(passes({write(1, 1, 2), read(0, 3, 4)})) << "a lost write, or a read from a deposed primary";
  EXPECT_FALSE(passes({write(1, 1, 9), read(1, 2, 3), read(0, 4, 5)})) << "a read of what was not committed";
  EXPECT_FALSE(passes({write(1, 1, 9), read(1, 2, 3), write(2, 4, 5), read(1, 10, 11)})) << "a write done twice";
  EXPECT_FALSE(passes({read(1, 1, 2), write(1, 3, 4)}));
  EXPECT_FALSE(passes({read(7, 1, 2)}));
}

TEST_F(RegisterHistory, CachedRead_IsStaleOnceALaterWriteHasReturned) {
  EXPECT_EQ(find_stale_read(History{write(1, 1, 9), read(1, 2, 3), read(0, 4, 5)}), "");
  EXPECT_NE(find_stale_read(History{write(1, 1, 3), read(0, 4, 5)}), "");
  EXPECT_NE(find_stale_read(History{write(1, 1, 2), write(2, 3, 4), write(3, 1, 5), read(1, 6, 7)}), "");
  EXPECT_NE(find_stale_read(History{read(1, 1, 2), write(1, 3, 4)}), "");
}

TEST_F(RegisterHistory, RandomHistories_AreJudgedAsByASearchOfAllOrders) {
  constexpr int kHistories = 3'000;
  constexpr uint64_t kWrites = 3, kReads = 3;
  std::mt19937_64 random(begin_with_seed());
  int passed = 0;
  for (int i = 0; i < kHistories; ++i) {
    History history;
    for (uint64_t n = 1; n <= kWrites + kReads; ++n) {
      const auto begin = static_cast<int64_t>(1 + random() % 12), end = begin + static_cast<int64_t>(random() % 8);
      history.push_back(n <= kWrites ? write(n, begin, end) : read(random() % (kWrites + 1), begin, end));
    }
    ASSERT_EQ(passes(history), has_legal_order(history, 0)) << "history " << i;
    passed += static_cast<int>(passes(history));
  }
  EXPECT_GT(passed, kHistories / 20);
  EXPECT_LT(passed, kHistories - kHistories / 20);
}

}  // namespace
}  // namespace voldfs::test
