#include "brick/replica/stream/barrier.h"

#include "brick/base/check.h"
#include "brick/base/clock.h"

namespace voldfs::replica {

uint64_t Barrier::enter() {
  MutexLock lock(mutex_);
  thawed_.wait(lock, [this]() REQUIRES(mutex_) { return !is_frozen_; });
  under_way_.push_back({++tickets_, boottime_ms()});
  return tickets_;
}

void Barrier::leave(uint64_t ticket) {
  const MutexLock lock(mutex_);
  if (under_way_.front().ticket == ticket) left_.notify_all();
  std::erase_if(under_way_, [ticket](const Operation& operation) { return operation.ticket == ticket; });
}

void Barrier::await_entered() {
  MutexLock lock(mutex_);
  left_.wait(lock, [this, last = tickets_]()
                       REQUIRES(mutex_) { return under_way_.empty() || under_way_.front().ticket > last; });
}

void Barrier::freeze() {
  MutexLock lock(mutex_);
  thawed_.wait(lock, [this]() REQUIRES(mutex_) { return !is_frozen_; });
  is_frozen_ = true;
  left_.wait(lock, [this]() REQUIRES(mutex_) { return under_way_.empty(); });
}

void Barrier::thaw() {
  const MutexLock lock(mutex_);
  CHECK(is_frozen_ && under_way_.empty());  // Nothing changes during a checkpoint or the last round of a heal.
  is_frozen_ = false;
  thawed_.notify_all();
}

int64_t Barrier::oldest_age_ms() const {
  const MutexLock lock(mutex_);
  return under_way_.empty() ? 0 : boottime_ms() - under_way_.front().entered_ms;
}

}  // namespace voldfs::replica
