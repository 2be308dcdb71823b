#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "brick/base/mutex.h"

namespace voldfs::dht {

// Which bytes of an open file this mount is writing, and has written lately. Its read grants outlast these writes, and
// do not cover their bytes (docs/design/local-reads.md). Any thread.
class OwnWrites {
 public:
  static constexpr size_t kEndedMax = 1024;  // an older range may have been anywhere

  struct Range {
    uint64_t begin = 0, end = 0;

    bool overlaps(const Range& other) const { return begin < other.end && other.begin < end; }
  };

  // Lives from before a request is sent until it has its answer, or is given up.
  class [[nodiscard]] Write {
   public:
    // Borrows the ranges.
    Write(OwnWrites& owner, std::span<const Range> ranges);
    ~Write();
    Write(const Write&) = delete;
    Write& operator=(const Write&) = delete;

   private:
    OwnWrites& owner_;
    const std::span<const Range> ranges_;
  };

  // Take it before the request for a grant.
  uint64_t now() const;
  // Whether a write of the range is under way, or may have ended after `since`.
  bool has_touched(const Range& range, uint64_t since) const;

 private:
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::vector<const Range*> under_way_ GUARDED_BY(mutex_);
  std::vector<Range> ended_ GUARDED_BY(mutex_);  // a ring
  uint64_t ended_count_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::dht
