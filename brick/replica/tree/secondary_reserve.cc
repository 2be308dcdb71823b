#include "brick/replica/tree/secondary_reserve.h"

#include "brick/base/clock.h"

namespace voldfs::replica {

void SecondaryReserve::refill() {
  constexpr int64_t kRefillEveryMs = 500;
  if (boottime_ms() < next_refill_ms_) return;
  reserve_.refill();
  next_refill_ms_ = boottime_ms() + kRefillEveryMs;
}

Result<void> SecondaryReserve::run(Purpose purpose, const Change& change) {
  return reserve_.is_needed() ? run_with_loan(purpose, change) : change();
}

Result<void> SecondaryReserve::run_again(Purpose purpose, const Change& change) {
  return reserve_.is_supported() ? run_with_loan(purpose, change) : fail(ENOSPC);
}

// Takes the largest loan that the primary may have had.
Result<void> SecondaryReserve::run_with_loan(Purpose purpose, const Change& change) {
  refill();  // The first call loads the present size of the reserve from the disk.
  const store::Reserve::Loan loan(reserve_, purpose, store::Reserve::kFailuresMax);
  return change();
}

}  // namespace voldfs::replica
