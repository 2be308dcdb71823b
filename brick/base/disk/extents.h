#pragma once

#include <cstdint>

#include "brick/base/result.h"

namespace voldfs {

struct Extent {
  enum class Kind : uint8_t { kData, kHole, kPreallocated };

  Kind kind = Kind::kHole;
  uint64_t begin = 0, end = 0;
};

// Tells a file's data from its holes and its preallocated ranges. The descriptor outlives it.
class ExtentReader {
 public:
  explicit ExtentReader(int fd) : fd_(fd) {}

  // The extent from `begin` to at most `end`. It is never empty, even if the file changes.
  Result<Extent> at(uint64_t begin, uint64_t end);

 private:
  Result<Extent> within_gap(uint64_t begin, uint64_t end) const;

  const int fd_;
  Extent data_;  // the last one found, because looking for its end may read all extents of the file
};

}  // namespace voldfs
