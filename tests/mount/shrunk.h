#pragma once

#include <algorithm>

#include "tests/lib/time_scale.h"

namespace voldfs::test {

// Returns how often a test repeats a step: `count`, or a part of it where deadlines are stretched for an emulated CPU.
inline int shrunk(int count) { return time_scale() == 1 ? count : std::max(2, count / (3 * time_scale())); }

}  // namespace voldfs::test
