#include "brick/base/range_set.h"

#include <gtest/gtest.h>

#include <bitset>
#include <cstddef>
#include <random>

#include "tests/lib/seed.h"

namespace voldfs {
namespace {

TEST(RangeSet, RandomChanges_MatchABitmap) {
  std::mt19937_64 random(test::begin_with_seed());
  RangeSet<size_t> set;
  std::bitset<64> model;
  for (int step = 0; step < 2000; ++step) {
    const size_t first = random() % 50, limit = first + random() % 12;
    const bool adds = random() % 2 == 0;
    adds ? set.add(first, limit) : set.remove(first, limit);
    for (size_t i = first; i < limit; ++i) model[i] = adds;
    for (size_t i = 0; i < model.size(); ++i) ASSERT_EQ(set.contains(i), model.test(i));
    ASSERT_EQ(set.size(), (model & ~(model << 1)).count());
  }
}

}  // namespace
}  // namespace voldfs
