#include "brick/store/tables/volume_lock.h"

#include "brick/wire/status.h"

namespace voldfs::store {

void VolumeLock::keep_for_former_holder() {
  std::lock_guard lock(mutex_);
  kept_until_ = std::chrono::steady_clock::now() + kUse;
}

Result<void> VolumeLock::acquire(const Id& txn, std::chrono::milliseconds lease) {
  if (txn.is_none()) return fail(EINVAL);
  const auto now = std::chrono::steady_clock::now();
  std::lock_guard lock(mutex_);
  if (now < kept_until_) return fail(wire::kGrace);
  if (!holder_.is_none() && holder_ != txn && now < until_) return fail(EAGAIN);
  holder_ = txn;
  until_ = now + lease;
  return {};
}

void VolumeLock::release(const Id& txn) {
  std::lock_guard lock(mutex_);
  if (holder_ == txn) holder_ = Id{};
}

}  // namespace voldfs::store
