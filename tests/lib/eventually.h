#pragma once

#include <chrono>
#include <thread>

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

}  // namespace voldfs::test
