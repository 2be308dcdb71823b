#include "brick/server/state/snapshot_gate.h"

#include "brick/base/clock.h"
#include "brick/wire/snapshot.h"

namespace voldfs::server {
namespace {

constexpr int64_t kLongCopyGapMs = 2'000;  // between two of its slices

}  // namespace

// The count comes before the look, and in hold() the other way round. So one of the two sees the other.
SnapshotGate::Pass::Pass(SnapshotGate& gate, Stage waits_from) : gate_(gate) {
  ++gate_.passes_;
  if (gate_.stage_ < waits_from) return;
  Lock lock(gate_.mutex_);
  --gate_.passes_;
  gate_.changed_.notify_all();
  gate_.ends_ms_ = std::min(gate_.ends_ms_, boottime_ms() + wire::kSnapshotHoldMs);
  while (gate_.stage_ >= waits_from) gate_.wait(lock);
  ++gate_.passes_;
}

SnapshotGate::Pass::~Pass() {
  if (--gate_.passes_ != 0 || gate_.stage_ != Stage::kHeld) return;
  const Lock lock(gate_.mutex_);
  gate_.changed_.notify_all();
}

void SnapshotGate::end_if_due() {
  if (boottime_ms() < ends_ms_) return;
  stage_ = Stage::kIdle;
  attempt_ = {};
  is_drained_ = false;
  changed_.notify_all();
}

void SnapshotGate::wait(Lock& lock) {
  changed_.wait_for(lock, std::chrono::milliseconds(ends_ms_ - boottime_ms()));
  end_if_due();
}

bool SnapshotGate::prepare(const Id& attempt) {
  const Lock lock(mutex_);
  end_if_due();
  if (stage_ != Stage::kIdle) return attempt == attempt_;
  stage_ = Stage::kPrepared;
  attempt_ = attempt;
  ends_ms_ = boottime_ms() + wire::kSnapshotAttemptMs;
  return true;
}

bool SnapshotGate::hold(const Id& attempt) {
  Lock lock(mutex_);
  if (attempt == attempt_ && stage_ == Stage::kPrepared) {
    stage_ = Stage::kHeld;
    ends_ms_ = boottime_ms() + wire::kSnapshotHoldMs;
  }
  while (attempt == attempt_ && passes_ != 0) wait(lock);
  if (attempt != attempt_) return false;
  is_drained_ = true;
  return true;
}

bool SnapshotGate::is_held_by(const Id& attempt) {
  const Lock lock(mutex_);
  return attempt == attempt_ && is_drained_;
}

void SnapshotGate::release(const Id& attempt, bool has_opened) {
  const Lock lock(mutex_);
  if (attempt != attempt_) return;
  if (has_opened && is_drained_) opened_ = attempt;
  ends_ms_ = 0;
  end_if_due();
}

void SnapshotGate::stop() {
  const Lock lock(mutex_);
  ends_ms_ = 0;
  end_if_due();
}

bool SnapshotGate::has_opened(const Id& attempt) {
  const Lock lock(mutex_);
  return attempt == opened_;
}

bool SnapshotGate::is_idle() {
  if (stage_ == Stage::kIdle) return true;
  const Lock lock(mutex_);
  end_if_due();
  return stage_ == Stage::kIdle;
}

void SnapshotGate::note_long_copy() { long_copy_until_ms_ = boottime_ms() + kLongCopyGapMs; }
bool SnapshotGate::has_long_copy() const { return boottime_ms() < long_copy_until_ms_; }

}  // namespace voldfs::server
