#pragma once

#include <cstdint>
#include <functional>

#include "brick/base/result.h"
#include "brick/store/disk/space/reserve.h"

namespace voldfs::replica {

// The brick's reserve while no server runs on it. What a primary with a full disk pays from its reserve, the other
// replicas must pay from theirs. One thread.
class SecondaryReserve {
 public:
  using Purpose = store::Reserve::Purpose;
  using Change = std::function<Result<void>()>;

  // `dot` outlives it.
  explicit SecondaryReserve(int dot) : reserve_(dot) {}

  // Grows the reserve, unless that was tried a moment ago.
  void refill();
  // Makes the change once, with a loan if the disk is nearly full.
  Result<void> run(Purpose purpose, const Change& change);
  // For a change that may be repeated: it gets a loan after it has met ENOSPC, and costs nothing otherwise.
  Result<void> run_repeatable(Purpose purpose, const Change& change);

 private:
  Result<void> run_with_loan(Purpose purpose, const Change& change);

  store::Reserve reserve_;
  int64_t next_refill_ms_ = 0;
};

}  // namespace voldfs::replica
