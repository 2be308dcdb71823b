#pragma once

#include <gtest/gtest.h>

#include <ostream>

namespace voldfs::server {

// The kind of Stream that a test runs on.
enum class Backend { kRing, kSockets };

inline std::ostream& operator<<(std::ostream& to, Backend backend) {
  return to << (backend == Backend::kRing ? "Ring" : "Sockets");
}

inline auto both_backends() { return testing::Values(Backend::kRing, Backend::kSockets); }

}  // namespace voldfs::server
