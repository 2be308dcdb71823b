#include "dht/util/retry.h"

#include <chrono>
#include <thread>

namespace voldfs::dht {

Result<void> wait_busy(Patience& patience, const Caller& caller) {
  if (patience.is_over()) return fail(EBUSY);
  if (caller.gives_up()) return fail(EINTR);
  std::this_thread::sleep_for(std::chrono::milliseconds(patience.next_delay_ms()));
  return {};
}

}  // namespace voldfs::dht
