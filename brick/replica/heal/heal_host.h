#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "brick/base/result.h"
#include "brick/replica/tree/deferred_ranges.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// The interface through which a heal (which brings another replica, the target, up to date) or a comparison of replicas
// controls the primary's stream of updates. Both read the files while clients change them. To reach a final result they
// have to block updates briefly, which is called a freeze.
//
// The primary passes a StreamHealHost (role/stream_heal_host.h) to heal() or verify(). The interface keeps those two
// independent of the replication code, so that tests can run them alone. The methods are called one at a time, except
// that thaw() may come from another thread (see TimedFreeze), even during await_applied().
class HealHost {
 public:
  virtual ~HealHost() = default;

  // Returns a position in the stream by which all changes that were in progress at the call have been logged. It is not
  // called during a freeze.
  virtual Position settled_position() = 0;
  // Waits for the changes in progress, blocks new ones until thaw(), and returns the current position. Returns nothing,
  // and leaves updates unblocked, if the heal has been canceled.
  virtual std::optional<Position> freeze() = 0;
  virtual void thaw() = 0;
  // Reports that the target is exactly at `position`, and needs the updates after it. It is called during a freeze.
  virtual void follow(Position position) = 0;
  // Asks that the target may follow the stream although it may still differ in these bytes (see Deferral). Returns
  // false if the bytes have to be compared first. It is called during a freeze.
  virtual bool defer(const DeferredRanges::Files& files) = 0;
  // Called between two steps of a heal. It may sleep to leave the disk to clients, but not during a freeze.
  virtual void pace() = 0;
  // Delays each change by clients from now on, so that the heal can catch up. A delay of 0 ends the slowdown.
  virtual void slow_writers(int64_t delay_us) = 0;
  // Waits until the replicas that are being compared have applied all updates. Returns false if one of them has not
  // done so in time. It is called during a freeze.
  virtual bool await_applied() = 0;
  // Waits, without a time limit, until those replicas have applied the updates that have started so far. Returns false
  // if one of them has left the stream. It is not called during a freeze.
  virtual bool catch_up() = 0;
  // Reports that the primary cannot read the item, or has lost it. Returns true if the primary hands its role over to a
  // replica that can read the item.
  virtual bool hand_over_for_damage(const Item& damaged) = 0;
  // Called before the heal copies an inode that another program has modified directly in the primary's brick. Returns
  // true if the inode was compared with other replicas and may be used, and false if there is no copy to compare it
  // with. Fails with EIO if the inode must not be used.
  virtual Result<bool> verify_before_use(int fd, const InodeKey& key) = 0;
};

}  // namespace voldfs::replica
