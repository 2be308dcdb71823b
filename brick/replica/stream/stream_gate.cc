#include "brick/replica/stream/stream_gate.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace voldfs::replica {

void StreamGate::note_small_request(const Thread& thread) {
  const MutexLock lock(mutex_);
  KnownThread& known = remember(thread);
  if (known.free_requests != 0) --known.free_requests;
  else if (unconfirmed_bytes_ > kGateWindowMin || !waiters_.empty())
    limits_until_us_ = known.limits_until_us = known.seen_us + kGateHoldUs;
}

void StreamGate::note_large_batch(const Thread& thread) {
  if (thread.pid == 0) return;
  const MutexLock lock(mutex_);
  KnownThread& known = remember(thread);
  known.free_requests = kGateFreeRequests;
  if (std::exchange(known.limits_until_us, 0) == 0) return;
  limits_until_us_ = std::ranges::max(threads_, {}, &KnownThread::limits_until_us).limits_until_us;
  wake_first();
}

StreamGate::KnownThread& StreamGate::remember(const Thread& thread) {
  auto known = std::ranges::find(threads_, thread, &KnownThread::thread);
  if (known == threads_.end()) {
    known = threads_.size() < kGateThreadsMax ? threads_.emplace(threads_.end())
                                              : std::ranges::min_element(threads_, {}, &KnownThread::seen_us);
    *known = {.thread = thread};
  }
  known->seen_us = now_us_();
  return *known;
}

size_t StreamGate::await_turn(const server::ReplicaSet::Write& write, size_t bytes) {
  if (bytes < kEagerBytes) return bytes;
  MutexLock lock(mutex_);
  ConditionVariable turn;
  const auto place = waiters_.emplace(write.begun_us + static_cast<int64_t>(write.bytes / kGateTurnBytesPerUs), &turn);
  const int64_t begun_us = now_us_();
  if (waiters_.size() == 1 && begun_us - admitted_us_ > kRecheckMs * 1000) demand_ = {begun_us, 0};
  for (int64_t now_us = begun_us; is_limiting(now_us); now_us = now_us_()) {
    // Writes that were admitted this long ago and are not appended yet have failed, or are waiting elsewhere.
    if (now_us - admitted_us_ > kRecheckMs * 1000) admitted_bytes_ = 0;
    const size_t piece = write.is_divisible ? std::min(bytes, window_bytes_ / 2 / kEagerBytes * kEagerBytes) : bytes;
    // Two pieces always fit, so that one travels while the other is written.
    if (place == waiters_.begin() &&
        unconfirmed_bytes_ + admitted_bytes_ + piece <= std::max(window_bytes_, 2 * piece)) {
      bytes = piece;
      admitted_bytes_ += piece, demand_.passed_bytes += piece, admitted_us_ = now_us;
      break;
    }
    if (has_proved_slow(now_us)) open_until_us_ = now_us + kGateOpenUs, confirmed_while_open_ = 0;
    else turn.wait_for(lock, std::chrono::milliseconds(kRecheckMs));
  }
  waiters_.erase(place);
  wake_first();
  return bytes;
}

bool StreamGate::has_proved_slow(int64_t now_us) {
  if (now_us - demand_.since_us <= kGateSlowAfterUs) return false;
  const Demand past = std::exchange(demand_, {now_us, 0});
  return past.passed_bytes < static_cast<uint64_t>(now_us - past.since_us) * kGateBytesPerUsMin;
}

void StreamGate::appended(uint64_t index, size_t bytes) {
  const MutexLock lock(mutex_);
  admitted_bytes_ -= std::min(admitted_bytes_, bytes);
  if (index <= confirmed_) return wake_first();
  records_.emplace(index, Unconfirmed{bytes, now_us_()});
  unconfirmed_bytes_ += bytes;
}

void StreamGate::confirmed(uint64_t index) {
  const MutexLock lock(mutex_);
  confirmed_ = index;
  const auto end = records_.upper_bound(index);
  if (end == records_.begin()) return;
  const int64_t now_us = now_us_();
  for (auto record = records_.begin(); record != end; record = records_.erase(record)) {
    // A backlog that built up before the gate started to throttle says nothing about the right window size.
    if (is_limiting(now_us) && unconfirmed_bytes_ <= 2 * window_bytes_)
      adapt_window(record->second.bytes, now_us - record->second.appended_us);
    unconfirmed_bytes_ -= record->second.bytes;
    confirmed_while_open_ += record->second.bytes;
  }
  // If the stream has become fast again, it had only paused, and the gate may resume throttling.
  const auto open_for_us = static_cast<uint64_t>(now_us - (open_until_us_ - kGateOpenUs));
  if (confirmed_while_open_ > (open_for_us + kGateSlowAfterUs) * kGateBytesPerUsMin) open_until_us_ = 0;
  wake_first();
}

void StreamGate::adapt_window(size_t bytes, int64_t delay_us) {
  constexpr int64_t kBaseSmoothing = 64;
  // A delay that persists at the minimum window is not caused by queueing, so the base delay moves toward it.
  if (window_bytes_ == kGateWindowMin) base_delay_us_ += (delay_us - base_delay_us_) / kBaseSmoothing;
  base_delay_us_ = std::min(base_delay_us_, delay_us);
  const bool is_queued = delay_us > base_delay_us_ + std::max(kGateQueueUs, base_delay_us_ / 2);
  window_bytes_ = is_queued ? window_bytes_ - std::min(window_bytes_, bytes / 2) : window_bytes_ + bytes / 4;
  window_bytes_ = std::clamp(window_bytes_, kGateWindowMin, kGateWindowMax);
}

void StreamGate::wake_first() {
  if (!waiters_.empty()) waiters_.begin()->second->notify_one();
}

void StreamGate::open_permanently() {
  const MutexLock lock(mutex_);
  is_over_ = true;
  wake_first();
}

size_t StreamGate::waiting() const {
  const MutexLock lock(mutex_);
  return waiters_.size();
}

}  // namespace voldfs::replica
