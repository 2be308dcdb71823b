#pragma once

#include <atomic>
#include <chrono>
#include <memory>

#include "brick/base/background_thread.h"
#include "dht/repair/housework.h"
#include "dht/repair/maintained_brick.h"
#include "dht/repair/orphan_duty.h"
#include "dht/repair/root_owner.h"
#include "dht/repair/scrub_duty.h"
#include "dht/repair/stop_limit.h"
#include "dht/volume.h"

namespace voldfs::dht {

// Looks after one brick, as a client of the volume beside it (docs/design/repair.md): a thread of low priority that
// asks the brick now and then whether there is something to do. Only then does it mount the volume; with nothing to do
// for a while it unmounts it. What needs a brick that is down is tried again later.
//
// Made and stopped by one thread.
class Maintenance {
 public:
  using Chores = dht::Chores;
  using Brick = MaintainedBrick;
  using Options = MaintenanceOptions;

  Maintenance(Brick brick, Options options);
  ~Maintenance() { stop(); }

  // Has the thread begin nothing new. Returns at once.
  void ask_to_stop();
  // Returns when the thread has ended: a request on its way to a brick that is frozen takes as long as that brick's
  // lease, unless the volume is replicated.
  void stop();

  bool has_mounted() const { return mounted_.load(); }  // at the moment; for tests

 private:
  using Clock = std::chrono::steady_clock;

  void run();
  void look();
  Explained<void> mount();
  void leave();
  Result<void> work(const Chores& chores, bool is_resting);
  Result<void> adopt(Housework& housework, const Chores& chores);

  const Brick brick_;
  const Options options_;
  std::atomic<bool> stop_ = false;
  std::atomic<bool> mounted_ = false;
  StopLimit stop_limit_;

  // The thread's own.
  std::unique_ptr<Volume> volume_;
  RootOwner root_owner_{brick_.ordinal};
  ScrubDuty scrub_{brick_, options_, stop_};
  OrphanDuty orphans_{brick_, options_, stop_};
  Clock::time_point idle_since_{}, not_before_{};
  bool is_adopting_ = false;  // adoption is not complete
  bool owes_root_ = false;    // the brick was added, and its root is to become like the volume's
  BackgroundThread thread_;
};

}  // namespace voldfs::dht
