#pragma once

#include "brick/client/brick_client.h"
#include "brick/client/connection_pool.h"
#include "brick/client/control.h"

namespace voldfs::client {

struct BrickClient::Impl {
  Impl(BrickAddress address_in, std::shared_ptr<const ClientOptions> options_in, Notifications notifications_in);

  // For a request that begins to wait while the brick is down; EIO when kDownWaitsMax do already. leave_wait() follows.
  Result<void> enter_wait();
  static void leave_wait() { --waiting; }

  // Makes sure that requests which were given up cannot run any more: a later request in the same slot sees to that.
  Result<void> fence_slots(const Standing& standing);
  Result<void> fence_slot(Slot& slot, const Standing& standing);

  const std::shared_ptr<const ClientOptions> options;
  Locator locator;
  const Notifications notifications;
  std::atomic<OnBrickDown> on_brick_down;
  std::atomic<uint32_t> down_timeout_ms;
  std::atomic<uint64_t> round_trips{0};
  std::atomic<uint32_t> unsure_slots{0};  // until they are fenced
  inline static std::atomic<unsigned> waiting = 0;        // for any brick
  inline static std::atomic<int64_t> next_told_full = 0;  // boottime_ms()
  ConnectionPool pool;
  Control control;  // last: its thread uses all the others
};

}  // namespace voldfs::client
