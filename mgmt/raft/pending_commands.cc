#include "mgmt/raft/pending_commands.h"

namespace voldfs::mgmt {

void PendingCommands::note_received(uint64_t index) {
  const std::lock_guard lock(mutex_);
  received_ = index;
  received_at_ = std::chrono::steady_clock::now();
}

void PendingCommands::note_applied(uint64_t index) {
  const std::lock_guard lock(mutex_);
  applied_ = index;
  changed_.notify_all();
}

bool PendingCommands::await_applied() const {
  std::unique_lock lock(mutex_);
  return changed_.wait_until(lock, received_at_ + patience_, [&, index = received_] { return applied_ >= index; });
}

}  // namespace voldfs::mgmt
