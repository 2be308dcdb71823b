#pragma once

#include <cstdio>
#include <cstdlib>

// Ends the process, in every build, if a rule is broken that only a programmer's error can break. What comes from a
// disk, a peer or a user must have been refused before. The condition has no side effects.
#define CHECK(...) ((__VA_ARGS__) ? void() : ::voldfs::check_failed(#__VA_ARGS__, __FILE_NAME__, __LINE__))

namespace voldfs {

[[noreturn, gnu::cold]] inline void check_failed(const char* condition, const char* file, int line) {
  std::fprintf(stderr, "check_failed at=%s:%d condition=\"%s\"\n", file, line, condition);
  std::abort();
}

}  // namespace voldfs
