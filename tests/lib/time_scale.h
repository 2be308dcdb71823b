#pragma once

#include <cstdio>
#include <cstdlib>

namespace voldfs::test {

// Returns the factor by which the deadlines of tests are stretched: VOLDFS_TEST_TIME_SCALE, or 1 if that is not set.
// tools/on-kernel sets it for an emulated CPU. A value that is not a whole number from 1 to 100 ends the process.
inline int time_scale() {
  constexpr long kScaleMax = 100;
  // NOLINTNEXTLINE(concurrency-mt-unsafe): tests change the environment only before they start threads
  const char* const text = std::getenv("VOLDFS_TEST_TIME_SCALE");
  if (text == nullptr) return 1;
  char* end = nullptr;
  const long scale = std::strtol(text, &end, 10);
  if (*end != '\0' || scale < 1 || scale > kScaleMax) {
    std::fprintf(stderr, "VOLDFS_TEST_TIME_SCALE is '%s', and not a whole number from 1 to %ld\n", text, kScaleMax);
    std::abort();
  }
  return static_cast<int>(scale);
}

}  // namespace voldfs::test
