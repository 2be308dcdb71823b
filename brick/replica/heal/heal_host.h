#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "brick/base/result.h"
#include "brick/replica/tree/deferred_ranges.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// The interface through which a heal or a comparison of replicas controls the primary's stream of updates. A heal
// brings another replica, the target, up to date. A comparison checks that the replicas which receive the stream have
// the same files as the primary. Heals and comparisons read the files while clients change them. To reach a final
// result they have to block updates briefly, which is called a freeze. A position is a point in the stream.
//
// The primary passes a StreamHealHost (role/stream_heal_host.h) to heal() or verify(). The interface keeps those two
// independent of the replication code, so that tests can run them alone. The methods are called one at a time, except
// that thaw() may come from another thread (see TimedFreeze), even during await_applied().
class HealHost {
 public:
  virtual ~HealHost() = default;

  // Waits for the changes that are in progress, and returns a position that includes them. New changes are not blocked.
  // The method must not be called during a freeze.
  virtual Position settled_position() = 0;
  // Waits for the changes in progress, blocks new ones until thaw(), and returns the current position. Returns nothing,
  // and leaves updates unblocked, if the heal has been canceled.
  virtual std::optional<Position> freeze() = 0;
  virtual void thaw() = 0;
  // Reports that the target is exactly at `position`. The primary then keeps the later updates, so that the target can
  // follow the stream (receive and apply the updates) from there. It is called during a freeze.
  virtual void follow(Position position) = 0;
  // Asks for permission to end the heal although the target may still differ in these byte ranges (see Deferral).
  // Returns true if the primary has registered the ranges as deferred, and false if the heal has to compare them first.
  // It is called during a freeze.
  virtual bool defer(const DeferredRanges::Files& files) = 0;
  // Called between two steps of a heal. It may sleep to leave the disk to clients. During a freeze it returns at once.
  virtual void pace() = 0;
  // From now on, delays each change that a client makes by `delay_us`, so that the heal can catch up. A delay of 0 ends
  // the slowdown.
  virtual void slow_writers(int64_t delay_us) = 0;
  // Waits, with a time limit, until the replicas that are being compared have applied all updates, so that their files
  // should equal the primary's. Returns false if one of them has not done so in time. It is called during a freeze.
  virtual bool await_applied() = 0;
  // Waits, without a time limit, until the same replicas have applied the updates that have started so far. A
  // comparison calls it outside of a freeze, for example so that await_applied() has little left to wait for. Returns
  // false if one of the replicas has stopped receiving the stream, or if the primary has stopped waiting for that
  // replica.
  virtual bool catch_up() = 0;
  // Reports that the primary cannot read the item (a name, attributes or a byte range), or that the item's inode has
  // disappeared although no update has removed it. Returns true if the primary hands its role over to a replica that
  // can read the item.
  virtual bool hand_over_for_damage(const Item& damaged) = 0;
  // Called before the heal copies an inode that another program has modified directly in the primary's brick. Returns
  // true if the inode was compared with other replicas and may be used. Returns false if there is no copy to compare it
  // with, in which case the heal may still copy the inode as unverified (see SourceDamage). Fails with EIO if the inode
  // must not be used.
  virtual Result<bool> verify_before_use(int fd, const InodeKey& key) = 0;
};

}  // namespace voldfs::replica
