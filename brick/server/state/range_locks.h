#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::server {

// Lets the requests that change the same part of an object run one after the other, in the order of their arrival.
// A thread takes one at most, before the reserve's lock and those of the store. Any thread.
class RangeLocks {
  struct Stripe;

 public:
  // An empty one overlaps only with the whole object.
  struct Range {
    Id object;
    bool is_whole = true;
    uint64_t offset = 0, size = 0;

    bool overlaps(const Range& other) const;
  };

  class [[nodiscard]] Guard {
   public:
    Guard(RangeLocks& locks, const Range& range);
    ~Guard();
    Guard(const Guard&) = delete;
    Guard& operator=(const Guard&) = delete;

   private:
    bool has_turn() const REQUIRES(stripe_.mutex);

    Stripe& stripe_;
    const Range range_;
    ConditionVariable turn_;
  };

 private:
  struct Stripe {
    // No other lock is taken while it is held.
    Mutex<LockLevel::kUnordered> mutex;
    std::vector<Guard*> queue GUARDED_BY(mutex);  // those that hold and those that wait
  };

  std::array<Stripe, 64> stripes_;
};

}  // namespace voldfs::server
