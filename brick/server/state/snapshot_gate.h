#pragma once

#include <atomic>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::server {

// Pauses a brick's changes while a snapshot is taken (docs/design/snapshots.md). One attempt has it at a time. Time
// only frees the brick from an attempt that has died: whether a hold has lasted is known, and not guessed. Any thread.
class SnapshotGate {
 public:
  enum class Stage : uint8_t { kIdle, kPrepared, kHeld };

  // Lives while a change runs. Its constructor waits while the gate is at `waits_from` or beyond, and ends an
  // attempt that stays at one stage for longer than a hold.
  class [[nodiscard]] Pass {
   public:
    explicit Pass(SnapshotGate& gate, Stage waits_from = Stage::kHeld);
    ~Pass();
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;

   private:
    SnapshotGate& gate_;
  };

  bool prepare(const Id& attempt);  // false: another attempt has the gate
  // Returns when no Pass is left. False: that has taken too long, or the attempt has lost the gate.
  bool hold(const Id& attempt);
  bool is_held_by(const Id& attempt);
  // Ends the attempt's use of the gate. `has_opened`: its layer; that counts only if no change has run since hold().
  void release(const Id& attempt, bool has_opened);
  bool has_opened(const Id& attempt);
  void stop();  // ends any attempt

  bool is_idle();
  // A snapshot would make a long copy begin again.
  void note_long_copy();
  bool has_long_copy() const;

 private:
  using Lock = MutexLock<LockLevel::kLeaf>;
  void end_if_due() REQUIRES(mutex_);
  void wait(Lock& lock) REQUIRES(mutex_);

  std::atomic<Stage> stage_ = Stage::kIdle;  // changed under mutex_
  std::atomic<uint32_t> passes_ = 0;
  std::atomic<int64_t> long_copy_until_ms_ = 0;
  Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable changed_;
  Id attempt_ GUARDED_BY(mutex_), opened_ GUARDED_BY(mutex_);
  bool is_drained_ GUARDED_BY(mutex_) = false;
  int64_t ends_ms_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::server
