#include "brick/client/connection_pool.h"

#include <sched.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::client {

// So many slots are made although others are idle, so that each CPU has one.
constexpr uint32_t kOnePerCpuMax = 4;

ConnectionPool::ConnectionPool(uint32_t connections_max)
    : connections_max_(std::clamp<uint32_t>(connections_max, 1, wire::kSlotsMax - 1)) {
  for (uint16_t i = 0; i < slots_.size(); ++i) slots_[i].number = i;
  idle_.reserve(slots_.size());
}

Slot* ConnectionPool::take(uint32_t limit) {
  const int cpu = ::sched_getcpu();
  auto found = std::find_if(idle_.rbegin(), idle_.rend(), [cpu](const Slot* slot) { return slot->cpu == cpu; });
  Slot* slot = nullptr;
  if (found == idle_.rend() && made_ <= (idle_.empty() ? limit : std::min(limit, kOnePerCpuMax))) {
    slot = &slots_[made_++];
  } else if (!idle_.empty()) {
    if (found == idle_.rend()) found = idle_.rbegin();
    slot = *found;
    idle_.erase(std::next(found).base());
  }
  if (slot) slot->cpu = cpu, slot->taken_ms = boottime_ms();
  return slot;
}

Slot* ConnectionPool::try_acquire() {
  std::lock_guard lock(mutex_);
  return take(connections_max_);
}

Slot* ConnectionPool::acquire() {
  std::unique_lock lock(mutex_);
  if (Slot* slot = take(connections_max_)) return slot;
  released_.wait_for(lock, std::chrono::milliseconds(kOvercommitMs), [this] { return !idle_.empty(); });
  return take(idle_.empty() ? wire::kSlotsMax - 1 : connections_max_);
}

bool ConnectionPool::wait_if_exhausted(uint32_t timeout_ms) {
  std::unique_lock lock(mutex_);
  if (!idle_.empty() || made_ < slots_.size()) return false;
  released_.wait_for(lock, std::chrono::milliseconds(timeout_ms), [this] { return !idle_.empty(); });
  return true;
}

void ConnectionPool::release(Slot* slot) {
  slot->last_used_ms = boottime_ms();
  if (slot == reserved()) return;
  {
    std::lock_guard lock(mutex_);
    slot->taken_ms = 0;
    if (slot->connection && std::exchange(gives_up_, false)) slot->connection.reset();
    (slot->unsure ? unsure_ : idle_).push_back(slot);
  }
  released_.notify_one();
}

void ConnectionPool::put_aside(Slot* slot) {
  std::lock_guard lock(mutex_);
  slot->cpu = -1;
  slot->taken_ms = 0;
  idle_.insert(idle_.begin(), slot);
}

void ConnectionPool::give_one_up() {
  std::lock_guard lock(mutex_);
  const auto found =
      std::find_if(idle_.begin(), idle_.end(), [](const Slot* slot) { return slot->connection != nullptr; });
  gives_up_ = found == idle_.end();
  if (!gives_up_) (*found)->connection.reset();
}

std::vector<Slot*> ConnectionPool::take_unsure() {
  std::lock_guard lock(mutex_);
  return std::exchange(unsure_, {});
}

bool ConnectionPool::has_slot_taken_before(int64_t time_ms) {
  std::lock_guard lock(mutex_);
  return std::ranges::any_of(slots_, [time_ms](const Slot& slot) { return slot.taken_ms != 0 && slot.taken_ms < time_ms; });
}

void ConnectionPool::set(Slot* slot, std::unique_ptr<Connection> connection, uint64_t epoch) {
  std::lock_guard lock(mutex_);
  slot->connection.swap(connection);
  slot->epoch = epoch;
}

void ConnectionPool::close_idle(int64_t not_used_since_ms) {
  std::lock_guard lock(mutex_);
  const auto close = [&](Slot* slot) {
    if (slot->last_used_ms <= not_used_since_ms) slot->connection.reset(), slot->cpu = -1;
  };
  std::for_each(idle_.begin(), idle_.end(), close);
  close(reserved());
}

void ConnectionPool::shut_down_all() {
  std::lock_guard lock(mutex_);
  for (Slot& slot : slots_) {
    if (slot.connection) slot.connection->shut_down();
  }
}

}  // namespace voldfs::client
