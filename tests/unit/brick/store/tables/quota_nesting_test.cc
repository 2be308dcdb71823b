#include "brick/store/tables/quota_nesting.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>
#include <random>

#include "brick/base/config/quota_table.h"
#include "tests/lib/seed.h"

namespace voldfs::store {
namespace {

// Each quota has one object of its own.
class QuotaNestingTest : public testing::Test {
 protected:
  static constexpr uint32_t kQuotas = 8;

  void add_along(uint32_t number, int objects) {
    for (; number != kWholeVolume; number = nesting_.outer_of(number)) inner_objects_[number] += objects;
  }
  void expect_sums() {
    for (uint32_t outer = 1; outer <= kQuotas; ++outer) {
      int objects = 0;
      for (uint32_t inner = 1; inner <= kQuotas; ++inner) objects += nesting_.is_within(inner, outer) ? 1 : 0;
      ASSERT_EQ(inner_objects_[outer] + 1, objects) << outer;
    }
  }

  QuotaNesting nesting_;
  std::map<uint32_t, int> inner_objects_;
  const QuotaNesting::Moved moved_ = [this](uint32_t inner, uint32_t from, uint32_t to) {
    add_along(from, -1 - inner_objects_[inner]);
    add_along(to, 1 + inner_objects_[inner]);
  };
};

TEST_F(QuotaNestingTest, NewsInAnyOrder_EndInTheNewTree_AndKeepTheSums) {
  std::mt19937_64 random(test::begin_with_seed());
  std::vector<uint32_t> numbers(kQuotas);
  std::iota(numbers.begin(), numbers.end(), 1);
  for (int round = 0; round < 500; ++round) {
    QuotaNesting::Outers tree;
    std::ranges::shuffle(numbers, random);
    for (size_t i = 1; i < kQuotas; ++i)
      if (random() % 4 != 0) tree[numbers[i]] = numbers[random() % i];
    std::ranges::shuffle(numbers, random);
    for (const uint32_t number : numbers) {
      nesting_.set(number, tree.contains(number) ? tree.at(number) : kWholeVolume, moved_);
      expect_sums();
    }
    ASSERT_EQ(nesting_.outers(), tree);
  }
}

TEST_F(QuotaNestingTest, RemovedQuotas_LeaveWhatLayInThemToTheNextOneAround) {
  for (uint32_t number = 2; number <= 5; ++number) nesting_.set(number, number - 1, moved_);
  EXPECT_EQ(nesting_.remove({1, 3, 4}, moved_), (QuotaNesting::Outers{{3, 2}, {4, 2}}));
  EXPECT_EQ(nesting_.outers(), (QuotaNesting::Outers{{5, 2}}));
  expect_sums();
}

}  // namespace

}  // namespace voldfs::store
