#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <thread>
#include <type_traits>

#include "tests/lib/time_scale.h"

namespace voldfs::test {

// Waits until the condition holds. False: it did not within `deadline`.
template <class Condition>
bool eventually(Condition condition, std::chrono::milliseconds deadline = std::chrono::seconds(30)) {
  const auto end = std::chrono::steady_clock::now() + deadline * time_scale();
  while (!condition()) {
    if (std::chrono::steady_clock::now() > end) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  return true;
}

// For EXPECT_TRUE, where a slow machine alone can exceed the limit. A rerun may pardon that (docs/testing.md).
template <class Time, class Limit>
testing::AssertionResult in_time(Time time, Limit limit) {
  if (time < limit) return testing::AssertionSuccess();
  if constexpr (std::is_arithmetic_v<Time>) return testing::AssertionFailure() << time << " is not below " << limit;
  else return in_time(time / std::chrono::milliseconds(1), limit / std::chrono::milliseconds(1)) << " ms";
}

}  // namespace voldfs::test
