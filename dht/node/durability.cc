#include "dht/node/durability.h"

#include <algorithm>

namespace voldfs::dht {

void Durability::check(uint64_t verifier) {
  if (!unsynced_ || verifier == 0 || verifier == verifier_) return;
  losses_++;
  last_loss_ = EIO;
  unsynced_ = false;
}

uint32_t Durability::note(uint64_t verifier, bool wrote) {
  std::lock_guard lock(mutex_);
  check(verifier);
  if (!wrote) return losses_;
  writes_++;
  unsynced_ = true;
  verifier_ = verifier;
  return losses_;
}

void Durability::note_brick(uint16_t brick, uint64_t former_verifier) {
  std::lock_guard lock(mutex_);
  if (brick_ == brick) return;
  check(former_verifier);
  unsynced_ = false;
  brick_ = brick;
}

uint16_t Durability::brick() const {
  std::lock_guard lock(mutex_);
  return brick_;
}

uint64_t Durability::begin_sync() const {
  std::lock_guard lock(mutex_);
  return writes_;
}

// Writes that were answered while the fsync was on its way may not be part of it.
void Durability::end_sync(uint64_t begun, uint64_t verifier) {
  std::lock_guard lock(mutex_);
  check(verifier);
  if (writes_ == begun) unsynced_ = false;
}

uint32_t Durability::note_loss(Error error) {
  std::lock_guard lock(mutex_);
  last_loss_ = error.code;
  ++reported_;
  return ++losses_;
}

Error Durability::last_loss() const {
  std::lock_guard lock(mutex_);
  return Error(last_loss_);
}

uint32_t Durability::losses() const {
  std::lock_guard lock(mutex_);
  return losses_;
}

uint32_t Durability::losses_reported() const {
  std::lock_guard lock(mutex_);
  return reported_;
}

void Durability::note_reported(uint32_t losses) {
  std::lock_guard lock(mutex_);
  reported_ = std::max(reported_, losses);
}

bool Durability::is_clean() const {
  std::lock_guard lock(mutex_);
  return !unsynced_ && losses_ == reported_;
}

}  // namespace voldfs::dht
