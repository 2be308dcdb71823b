#include "mgmt/util/single_flight.h"

#include <gtest/gtest.h>

#include <stdexcept>

namespace voldfs::mgmt {
namespace {

TEST(SingleFlight, AskedMeanwhile_SameKeySharesTheRunAndAnotherDoesNot) {
  SingleFlight<char, int> flights;
  std::shared_future<int> same, other;
  const auto first = flights.run('a', [&] {
    same = flights.run('a', [] { return 2; });
    other = flights.run('b', [] { return 3; });
    return 1;
  });
  EXPECT_EQ(first.get(), 1);
  EXPECT_EQ(same.get(), 1);
  EXPECT_EQ(other.get(), 3);
}

TEST(SingleFlight, AskedAfterwards_RunsAgain) {
  SingleFlight<char, int> flights;
  EXPECT_THROW(flights.run('a', []() -> int { throw std::runtime_error("no thread"); }).get(), std::runtime_error);
  for (const int value : {1, 2}) EXPECT_EQ(flights.run('a', [value] { return value; }).get(), value);
}

}  // namespace
}  // namespace voldfs::mgmt
