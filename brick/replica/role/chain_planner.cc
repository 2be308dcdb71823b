#include "brick/replica/role/chain_planner.h"

#include <algorithm>
#include <utility>

namespace voldfs::replica {
namespace {

// Returns whether the network holds up the stream. A slow disk does not count, because no data is in flight to a
// replica that does not read from its socket.
bool waits_for_wire(const ChainPlanner::Secondary& secondary) {
  const Transit& transit = secondary.transit;
  return transit.in_flight != 0 && transit.in_flight + transit.unsent >= kChainBacklogBytes;
}

}  // namespace

void ChainPlanner::sample(int64_t now_ms, const Secondaries& secondaries) {
  if (!chain_) return sample_direct(now_ms, secondaries);
  const auto* const middle = std::ranges::find(secondaries, chain_->middle, &Secondary::voter);
  const auto* const tail = std::ranges::find(secondaries, chain_->tail, &Secondary::voter);
  if (middle == secondaries.end() || tail == secondaries.end()) return stay_direct();
  sample_chain(now_ms, *chain_, *middle, *tail);
}

void ChainPlanner::stay_direct() {
  chain_.reset();
  samples_.clear();
}

void ChainPlanner::sample_direct(int64_t now_ms, const Secondaries& secondaries) {
  // One secondary may be slow. A chain would keep both busy, which would hide the evidence.
  if (std::ranges::any_of(secondaries, &Secondary::is_late) && !std::ranges::all_of(secondaries, &Secondary::is_behind))
    backoff_until_ms_ = std::max(backoff_until_ms_, now_ms + kChainBackoffFirstMs);
  if (std::ranges::none_of(secondaries, waits_for_wire)) return stay_direct();
  const uint64_t bytes = (secondaries[0].delivered_bytes + secondaries[1].delivered_bytes) / 2;
  const auto rate = rate_with({now_ms, bytes}, kChainAfterMs);
  if (!rate || *rate < kChainBytesPerMsMin || now_ms < backoff_until_ms_) return;
  // The middle has to send the stream in addition to what its own mounts write, so pick the secondary that writes less.
  const auto [middle, tail] = std::ranges::minmax(secondaries, {}, [this](const Secondary& each) {
    return std::pair(each.uploaded_bytes, each.voter != failed_tail_);
  });
  chain_ = {middle.voter, tail.voter, now_ms, now_ms, *rate};
  samples_ = {{now_ms, 0}};
}

void ChainPlanner::sample_chain(int64_t now_ms, Chain& chain, const Secondary& middle, const Secondary& tail) {
  if (tail.is_behind || middle.delivered_bytes >= kChainBacklogBytes) chain.busy_ms = now_ms;
  if (now_ms - chain.busy_ms >= kChainAfterMs || now_ms - chain.began_ms >= kChainDurationMs) return stay_direct();
  if (tail.is_behind && now_ms - tail.progressed_ms >= kChainStallMs) return give_up(now_ms, tail.voter);
  const auto rate = rate_with({now_ms, middle.delivered_bytes}, kChainWindowMs);
  if (!rate) return;
  if (*rate * 100 < chain.direct_bytes_per_ms * kChainRatePercentMin) return give_up(now_ms, tail.voter);
  // If the tail is late, the good rate may only mean that the middle has run ahead.
  if (!tail.is_late) backoff_ms_ = kChainBackoffFirstMs;
}

std::optional<uint64_t> ChainPlanner::rate_with(const Sample& sample, int64_t window_ms) {
  samples_.push_back(sample);
  while (samples_.size() > 1 && sample.at_ms - samples_[1].at_ms >= window_ms) samples_.pop_front();
  const int64_t elapsed_ms = sample.at_ms - samples_.front().at_ms;
  if (elapsed_ms < window_ms) return std::nullopt;
  uint64_t bytes = 0;
  for (size_t i = 1; i < samples_.size(); ++i) bytes += samples_[i].bytes;
  return bytes / static_cast<uint64_t>(elapsed_ms);
}

void ChainPlanner::give_up(int64_t now_ms, Id tail) {
  failed_tail_ = tail;
  backoff_until_ms_ = now_ms + std::exchange(backoff_ms_, std::min(2 * backoff_ms_, kChainBackoffLastMs));
  stay_direct();
}

}  // namespace voldfs::replica
