#include "brick/replica/role/stream_heal_host.h"

#include <algorithm>

#include "brick/replica/stream/limits.h"

namespace voldfs::replica {

// A position names one tree only while the primary's copy is exact.
std::optional<Position> StreamHealHost::freeze() {
  const Position position = term_.sequencer.freeze();
  if (!term_.commits.is_closed() && term_.is_sound()) return position;
  thaw();
  return std::nullopt;
}

void StreamHealHost::follow(Position position) {
  for (const Id& target : targets_) term_.commits.keep_after(target, position.index);
}

void StreamHealHost::slow_writers(uint32_t level) {
  if (is_slow_ != nullptr && is_slow_->load()) level = 0;
  const int64_t wanted_us = level == 0 ? 0 : kSlowdownFirstUs << (std::min(level, kSlowdownLevelMax) - 1);
  term_.sequencer.add_slowdown(wanted_us - std::exchange(slowdown_us_, wanted_us));
}

bool StreamHealHost::await_applied() {
  const auto is_awaited = [this](const Id& target) { return term_.commits.follower(target).is_awaited; };
  return term_.commits.drain(term_.context.patience.silence_ms) && std::ranges::all_of(targets_, is_awaited);
}

}  // namespace voldfs::replica
