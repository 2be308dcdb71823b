#include "dht/files/refused_writes.h"

#include <algorithm>

namespace voldfs::dht {

bool RefusedWrites::note(Error error, uint64_t offset, uint32_t thread) {
  const MutexLock lock(mutex_);
  error_ = error.code;
  thread_ = thread;
  offset_ = is_due_to_write() ? std::min(offset_, offset) : offset;
  return due_.exchange(kAll) != kAll;
}

Result<void> RefusedWrites::report(uint32_t call, uint32_t settled) {
  if ((due_ & call) == 0) return {};
  due_ &= ~settled;
  return fail(error_);
}

Result<void> RefusedWrites::report_to_write(std::optional<uint64_t> offset) {
  const MutexLock lock(mutex_);
  return offset && *offset < offset_ ? Result<void>() : report(kWrite, kWrite);
}

Result<void> RefusedWrites::report_to_unlock() {
  const MutexLock lock(mutex_);
  return report(kUnlock, kUnlock);
}

Result<void> RefusedWrites::report_to_close(uint32_t thread) {
  const MutexLock lock(mutex_);
  const bool is_writer = thread == thread_ && (thread != 0 || !is_due_to_write());
  // The next write still fails, because dup2(2) and exit(2) close without telling.
  return report(kClose, is_writer ? kClose | kUnlock : 0);
}

Result<void> RefusedWrites::report_to_sync() {
  const MutexLock lock(mutex_);
  return report(kSync, kAll);
}

Result<void> RefusedWrites::check() const {
  const MutexLock lock(mutex_);
  return (due_ & kClose) != 0 ? fail(error_) : Result<void>();
}

}  // namespace voldfs::dht
