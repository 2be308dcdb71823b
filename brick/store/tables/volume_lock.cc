#include "brick/store/tables/volume_lock.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/state/service_record.h"
#include "brick/wire/status.h"

namespace voldfs::store {

void VolumeLock::keep_for_former_holder() {
  std::lock_guard lock(mutex_);
  kept_until_ = std::chrono::steady_clock::now() + kUse;
  if (file_ && disk().ftruncate(file_.get(), 0) != 0) spdlog::warn("volume_lock_unsaved error={}", errno);
}

// An empty file says that the holder is not known.
void VolumeLock::restore(int dot, bool may_be_held, bool is_file_current) {
  file_.reset(::openat(dot, kVolumeLockFile, O_RDWR | O_CLOEXEC | O_NOFOLLOW));
  if (!file_) file_.reset(disk().openat(dot, kVolumeLockFile, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
  Id saved;
  const bool is_known = file_ && is_file_current && ::pread(file_.get(), &saved, sizeof saved, 0) == sizeof saved;
  if (!is_known && may_be_held) return keep_for_former_holder();
  std::lock_guard lock(mutex_);
  if (is_known) holder_ = saved, until_ = std::chrono::steady_clock::now() + kUse;
  else set_free();
}

Result<void> VolumeLock::acquire(const Id& txn, std::chrono::milliseconds lease) {
  if (txn.is_none()) return fail(EINVAL);
  const auto now = std::chrono::steady_clock::now();
  std::lock_guard lock(mutex_);
  if (now < kept_until_) return fail(wire::kGrace);
  if (!holder_.is_none() && holder_ != txn && now < until_) return fail(EAGAIN);
  if (auto saved = save(txn); !saved) return saved;
  holder_ = txn;
  until_ = now + lease;
  return {};
}

void VolumeLock::release(const Id& txn) {
  std::lock_guard lock(mutex_);
  if (holder_ == txn && std::chrono::steady_clock::now() >= kept_until_) set_free();
}

// If that is not saved, the next primary only waits longer.
void VolumeLock::set_free() {
  holder_ = Id{};
  if (const auto saved = save(holder_); !saved) spdlog::warn("volume_lock_unsaved error={}", saved.error().code);
}

Result<void> VolumeLock::save(const Id& holder) {
  if (!file_) return {};
  const auto written = disk().write_all(file_.get(), std::as_bytes(std::span(holder.bytes)), 0);
  return written || disk().ftruncate(file_.get(), 0) == 0 ? Result<void>() : written;
}

}  // namespace voldfs::store
