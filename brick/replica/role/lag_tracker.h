#pragma once

#include <array>
#include <span>

#include "brick/base/status/replica_words.h"
#include "brick/replica/net/link.h"
#include "brick/replica/stream/commit_tracker.h"
#include "brick/replica/view/disk_load.h"

namespace voldfs::replica {

using status::Slowness;

// How one replica keeps up, from a sample about every 100 ms (docs/design/replication.md, "Slow replicas"). All
// replicas of a set have the same work, so one that is busy while the others are idle is the slower one. No I/O; one
// thread.
class LagTracker {
 public:
  // `sent`: the index of the last record that the secondary is to have.
  void sample_secondary(int64_t now_ms, const FollowerState& follower, uint64_t sent, const Transit& transit);
  void sample_primary(int64_t now_ms, int64_t change_wait_ms, int64_t sync_wait_ms);

  // Before either.
  void sample_disk(const DiskLoad& load) { load_ = load; }

  // Call these once after each sample of all. `others`: the other replicas in sync.
  Slowness detect_slowness(std::span<const LagTracker* const> others, int64_t threshold_ms);
  // Whether the primary's link is slow, and not merely full. `seems_slow`: by the probes to all secondaries.
  // `client_bytes`: since the sample before.
  bool detect_slow_uplink(std::span<const LagTracker* const> secondaries, bool seems_slow, uint64_t client_bytes,
                          int64_t threshold_ms);

  int64_t wait_ms() const { return std::max(queues_[kChanges].wait_ms, queues_[kSyncs].wait_ms); }
  bool is_late() const { return wait_ms() >= kLateMs || has_choked_link(); }
  bool has_choked_link() const { return choked_ms_ >= kLateMs; }
  // Whether there is any evidence towards a verdict.
  bool is_suspect() const { return queues_[kChanges].debt_ms > 0 || queues_[kSyncs].debt_ms > 0 || has_choked_link(); }
  // Of a secondary. The first: it lacks a record that was sent before the last sample but one.
  bool is_behind() const { return queues_[kChanges].wait_ms != 0; }
  const Transit& transit() const { return transit_; }
  uint64_t delivered_bytes() const { return delivered_bytes_; }

 private:
  static constexpr int64_t kLateMs = 500;  // shorter waits hold nobody up, however fast the others are
  enum Kind : uint8_t { kChanges, kSyncs };
  struct Queue {
    bool is_busy = false, is_late = false;
    int64_t wait_ms = 0;
    int64_t debt_ms = 0;  // for how long it has been late alone, less a multiple of the time that others were busy
  };
  // Follows one piece of work until it is done.
  struct Mark {
    uint64_t index = 0;
    int64_t since_ms = 0;
  };
  // For how long the primary's link has been in doubt, and what it has carried meanwhile.
  struct SlowPeriod {
    int64_t ms = 0;
    uint64_t stream_bytes = 0, client_bytes = 0;
  };

  void advance(int64_t now_ms);

  int64_t sampled_ms_ = 0, elapsed_ms_ = 0;
  std::array<Queue, 2> queues_;
  Mark record_, sync_;
  DiskLoad load_;
  int64_t saturated_ms_ = 0;  // without a pause
  Transit transit_;
  uint64_t delivered_bytes_ = 0;  // since the sample before
  int64_t choked_ms_ = 0;
  SlowPeriod slow_period_;
};

}  // namespace voldfs::replica
