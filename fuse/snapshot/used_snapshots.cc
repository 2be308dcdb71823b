#include "fuse/snapshot/used_snapshots.h"

#include <optional>
#include <utility>

#include "brick/wire/snapshot.h"
#include "dht/components.h"

namespace voldfs::fuse {

void UsedSnapshots::begin(uint32_t snapshot) {
  const MutexLock lock(mutex_);
  if (!std::exchange(has_thread_, true)) thread_.start("used_snapshots", [this] { run(); });
  ++uses_[snapshot];
  if (std::exchange(is_idle_, false)) thread_.notify();
}

void UsedSnapshots::end(uint32_t snapshot) {
  const MutexLock lock(mutex_);
  --uses_.at(snapshot);
}

std::vector<uint32_t> UsedSnapshots::take_used() {
  const MutexLock lock(mutex_);
  std::vector<uint32_t> numbers;
  numbers.reserve(uses_.size());
  for (const auto& [number, count] : uses_) numbers.push_back(number);
  is_idle_ = uses_.empty();
  std::erase_if(uses_, [](const auto& each) { return each.second == 0; });
  return numbers;
}

// Every brick is told, so that one which restarts does not take the knowledge with it. A brick that misses a report
// gets the next one.
void UsedSnapshots::run() {
  dht::Caller caller;
  caller.only_if_up = true;
  caller.interrupted = &is_ending_;
  dht::Components& parts = volume_.components();
  for (std::optional<int64_t> pause_ms; thread_.wait(pause_ms);) {
    const std::vector<uint32_t> numbers = take_used();
    for (const uint32_t number : numbers) {
      const wire::SnapshotReadBody body{.query = wire::SnapshotQuery::kList, .snapshot = number};
      const auto make = [&body](dht::SubvolumeId) { return wire::Request(wire::Op::kSnapshotRead, body); };
      if (!is_ending_) parts.rpc.ask(parts.topology.all_ordinals(), make, caller);
    }
    pause_ms = numbers.empty() ? std::nullopt : std::optional(wire::kSnapshotUseRenewMs);
  }
}

}  // namespace voldfs::fuse
