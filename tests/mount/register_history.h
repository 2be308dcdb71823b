#pragma once

#include <cstdint>
#include <span>
#include <string>

namespace voldfs::test {

// One completed read or write of a register. Times are of one clock, and are positive.
struct RegisterAccess {
  bool is_write = false;
  uint64_t value = 0;
  int64_t begin = 0, end = 0;
};

// Says why the history is not linearizable. Empty: it is. The register starts as 0, and each write has a value of its
// own. For such histories, the test by zones is exact and needs no search (Gibbons and Korach, "Testing Shared
// Memories").
std::string find_linearizability_violation(std::span<const RegisterAccess> history);

// The weaker test for reads from a cache: none may see a value that a completed write has replaced. While a write is
// under way, one client may see the new value before another stops seeing the old one.
std::string find_stale_read(std::span<const RegisterAccess> history);

}  // namespace voldfs::test
