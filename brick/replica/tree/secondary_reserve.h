#pragma once

#include <cstdint>
#include <functional>

#include "brick/base/result.h"
#include "brick/store/disk/space/reserve.h"

namespace voldfs::replica {

// Lets a secondary use the brick's reserve, which is disk space that a brick sets aside so that it can still create and
// remove names on a full disk (see store::Reserve). A "loan" frees a part of the reserve for one operation.
//
// On the primary, the brick server manages the reserve, but no server runs on a secondary. A change that succeeded on
// the primary only with a loan must also succeed on the other replicas, whose disks are probably just as full. The code
// that applies updates or heals therefore makes its changes through this class. It is not thread-safe.
class SecondaryReserve {
 public:
  using Purpose = store::Reserve::Purpose;
  using Change = std::function<Result<void>()>;

  // `dot` is a descriptor of `.voldfs`, and must outlive this object.
  explicit SecondaryReserve(int dot) : reserve_(dot) {}

  // Grows the reserve toward its target size. It does nothing if it has tried within the last 500 ms.
  void refill();
  // Runs `change` exactly once, with a loan if the disk is nearly full. The check costs one statfs(2).
  Result<void> run(Purpose purpose, const Change& change);
  // Repeats with a loan a change that has failed with ENOSPC and is safe to repeat, such as a write. Trying first
  // avoids the statfs(2) of run(). Fails with ENOSPC on a file system without a reserve.
  Result<void> run_again(Purpose purpose, const Change& change);

 private:
  Result<void> run_with_loan(Purpose purpose, const Change& change);

  store::Reserve reserve_;
  // The boottime_ms() before which refill() does nothing.
  int64_t next_refill_ms_ = 0;
};

}  // namespace voldfs::replica
