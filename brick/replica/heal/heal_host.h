#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "brick/base/result.h"
#include "brick/replica/tree/deferred_ranges.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// What a heal or a verification needs of the primary's stream. One call at a time, but thaw() may come from
// another thread, also during await_applied().
class HealHost {
 public:
  virtual ~HealHost() = default;

  // A position by which all changes that were under way at the call are appended. Not called while frozen.
  virtual Position settled_position() = 0;
  // Waits for the changes under way, and blocks new ones until thaw(). Nothing: cancelled, and not frozen.
  virtual std::optional<Position> freeze() = 0;
  virtual void thaw() = 0;
  // While frozen: the target is exactly at `position`, and needs the updates after it.
  virtual void follow(Position position) = 0;
  // While frozen: the target is to follow although it may differ in these bytes. False: they have to be compared.
  virtual bool defer(const DeferredRanges::Files& files) = 0;
  // Between two steps of a heal. It may rest, but not while frozen.
  virtual void pace() = 0;
  // Delays each change from now on. A delay of 0 ends that.
  virtual void slow_writers(int64_t delay_us) = 0;
  // While frozen: waits until the replicas under verification have applied all updates. False: one has not.
  virtual bool await_applied() = 0;
  // Not frozen: the same for the updates that have begun, however long it takes. False: one has left.
  virtual bool catch_up() = 0;
  // The primary cannot read this, or has lost it. True: it hands over to a replica that can.
  virtual bool hand_over_for_damage(const Item& damaged) = 0;
  // The primary is about to copy a touched inode. As DamageSink::verify_before_use().
  virtual Result<bool> verify_before_use(int fd, const InodeKey& key) = 0;
};

}  // namespace voldfs::replica
