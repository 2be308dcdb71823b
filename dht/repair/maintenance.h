#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "dht/repair/housework.h"
#include "dht/repair/root_owner.h"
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
  // What there is to do, as the brick tells it.
  struct Chores {
    bool unclean = false, adopted = false, overdue = false;
    uint64_t clients_died = 0;
    bool damaged = false;
  };
  struct Brick {
    uint16_t ordinal = 0;
    std::function<Chores()> chores;
    std::function<std::string()> map;  // the newest that the brick has met
    std::vector<uint8_t> secret;
    std::function<void()> adopted_done;  // called after a walk that has succeeded; one more follows
    std::function<void()> scrub_begins;
    std::function<void(bool is_whole)> scrubbed;  // what Housework::scrub() has returned
    std::function<void(std::vector<Id> unnamed)> scrub_unfinished;
  };
  struct Options {
    uint32_t look_ms = 2'000;           // between two looks
    uint32_t settle_after_ms = 10'000;  // a transaction that is older has a dead driver
    uint32_t again_ms = 30'000;         // until what has failed is tried again
    uint32_t orphans_ms = 10'000;       // between two looks for orphans, at least; and as long as one takes
    uint32_t leave_ms = 60'000;         // with nothing to do for so long, the volume is unmounted
    uint32_t away_after_ms = 300'000;   // a brick that is down for so long is not waited for
    client::ClientOptions client;
  };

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
  Result<void> work(Housework& housework, const Chores& chores);
  Result<void> scrub(Housework& housework);
  Result<void> look_for_orphans(Housework& housework, uint64_t clients_died);

  const Brick brick_;
  const Options options_;
  std::atomic<bool> stop_ = false;
  std::atomic<bool> mounted_ = false;
  StopLimit stop_limit_;

  // The thread's own.
  std::unique_ptr<Volume> volume_;
  RootOwner root_owner_{brick_.ordinal};
  Clock::time_point idle_since_{}, not_before_{};
  Clock::time_point scrub_at_{};            // not before: after a failed one, users have the disks as long
  bool owes_scrub_ = false;                 // for the bricks that were away
  bool is_adopting_ = false;                // adoption is not complete
  bool owes_root_ = false;                  // the brick was added, and its root is to become like the volume's
  uint64_t deaths_seen_ = 0;                // clients whose orphans were looked for
  std::vector<Housework::Orphan> orphans_;  // found, to be looked at again
  Clock::time_point park_at_{}, find_at_{};
  BackgroundThread thread_;
};

}  // namespace voldfs::dht
