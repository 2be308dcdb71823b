#pragma once

#include <array>
#include <span>

#include "brick/base/status/replica_words.h"
#include "brick/replica/net/link.h"
#include "brick/replica/stream/commit_tracker.h"
#include "brick/replica/view/disk_load.h"

namespace voldfs::replica {

using status::Slowness;

// Tracks how well one replica keeps up with the others, in order to find a slow disk or network link
// (docs/design/replication.md, "Slow replicas"). Every reply waits for all replicas on the view's in-sync list, so one
// slow replica slows down the whole set.
//
// A fixed latency limit cannot tell a slow replica from a heavy load. But all replicas apply the same changes, so a
// replica that is still busy while the others are idle must be the slower one. The tracker adds up such time as a debt,
// and reports slowness when the debt reaches a threshold.
//
// The primary's SlownessMonitor uses one tracker for each data replica, including the primary itself. About every 100
// ms it calls sample_disk() and then sample_primary() or sample_secondary() on all trackers, and then the detect
// methods. The class performs no I/O, reads no clock, and is not thread-safe.
class LagTracker {
 public:
  // Samples a secondary. `follower` contains its last report, `sent` is the index of the last record that it should
  // have received, and `transit` contains the TCP byte counts of the link to it.
  void sample_secondary(int64_t now_ms, const FollowerState& follower, uint64_t sent, const Transit& transit);
  // Samples the primary. The arguments say how long its oldest unfinished change and sync have been running, and are 0
  // if there is none.
  void sample_primary(int64_t now_ms, int64_t change_wait_ms, int64_t sync_wait_ms);

  // Records the load of the replica's disk. Call it before either of the two methods above.
  void sample_disk(const DiskLoad& load) { load_ = load; }

  // Returns whether this replica's disk or link has been slow for `threshold_ms` in total. `others` are the trackers of
  // the other in-sync replicas. With fewer than two of them, the result is always kNone. The call updates the debt, so
  // make it exactly once after each round of samples.
  Slowness detect_slowness(std::span<const LagTracker* const> others, int64_t threshold_ms);
  // Returns whether the primary's own link has been slow, and not merely saturated, for `threshold_ms`. Call it on the
  // primary's tracker once after each round of samples. `seems_slow` says whether the test transfers to all secondaries
  // are slow. `client_bytes` is the traffic with the clients since the previous sample.
  bool detect_slow_uplink(std::span<const LagTracker* const> secondaries, bool seems_slow, uint64_t client_bytes,
                          int64_t threshold_ms);

  // Returns how long the replica's oldest unfinished change or sync has been waiting.
  int64_t wait_ms() const { return std::max(queues_[kChanges].wait_ms, queues_[kSyncs].wait_ms); }
  // Returns whether the replica is delaying the set at present, whatever the other replicas are doing.
  bool is_late() const { return wait_ms() >= kLateMs || has_choked_link(); }
  // Returns whether the link has had a backlog for some time, while it delivered less than kSlowLinkBytesPerMs.
  bool has_choked_link() const { return choked_ms_ >= kLateMs; }
  // Returns whether there is any evidence of slowness, even if it has not reached the threshold.
  bool is_suspect() const { return queues_[kChanges].debt_ms > 0 || queues_[kSyncs].debt_ms > 0 || has_choked_link(); }
  // Returns whether a secondary has yet to apply a record that had already been sent at the previous sample.
  bool is_behind() const { return queues_[kChanges].wait_ms != 0; }
  // These return the state of the link to a secondary, and the bytes that it delivered between the last two samples.
  const Transit& transit() const { return transit_; }
  uint64_t delivered_bytes() const { return delivered_bytes_; }

 private:
  // A shorter wait never counts as late, however fast the other replicas are.
  static constexpr int64_t kLateMs = 500;
  enum Kind : uint8_t { kChanges, kSyncs };
  // The state of one kind of work. Changes and syncs are compared separately.
  struct Queue {
    bool is_busy = false, is_late = false;
    int64_t wait_ms = 0;
    // How long this replica has been late while the others were idle, minus a multiple of the time that they were busy.
    int64_t debt_ms = 0;
  };
  // Identifies one record or sync that the tracker watches until it is done, and says since when it has been waiting.
  struct Mark {
    uint64_t index = 0;
    int64_t since_ms = 0;
  };
  // How long the primary's link has seemed slow, and how many bytes it has carried in that time.
  struct SlowPeriod {
    int64_t ms = 0;
    uint64_t stream_bytes = 0, client_bytes = 0;
  };

  void advance(int64_t now_ms);

  // The time of the last sample, and the interval between the last two samples.
  int64_t sampled_ms_ = 0, elapsed_ms_ = 0;
  std::array<Queue, 2> queues_;
  Mark record_, sync_;
  DiskLoad load_;
  int64_t saturated_ms_ = 0;  // How long the disk has been saturated without interruption.
  Transit transit_;
  uint64_t delivered_bytes_ = 0;
  int64_t choked_ms_ = 0;  // Rises while the link is choked, and falls while it is not.
  SlowPeriod slow_period_;
};

}  // namespace voldfs::replica
