#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <optional>

#include "brick/base/id.h"
#include "brick/replica/net/link.h"
#include "brick/replica/role/limits.h"

namespace voldfs::replica {

// Decides whether the primary of a replica set should send its stream of updates through a chain
// (docs/design/replication.md, "The chain"). Normally the primary sends every record to both secondaries, so writes can
// use only half of its network bandwidth. In a chain it sends the records to one secondary, the middle, which passes
// them on to the other, the tail.
//
// A chain adds a network hop and is not always faster, so the planner experiments. It starts a chain when the network
// holds up the stream, keeps it while it beats the direct rate, and waits longer after each failed attempt. Both
// secondaries always acknowledge directly to the primary, so a wrong decision costs only speed.
//
// The ChainRouter passes in measurements with sample(), and reads the decision with middle_for(). The class performs no
// I/O, reads no clock, and is not thread-safe.
class ChainPlanner {
 public:
  // The measurements of one secondary.
  struct Secondary {
    Id voter;
    // The TCP byte counts of the primary's link to the secondary.
    Transit transit{};
    // The bytes that this link has delivered since the previous sample.
    uint64_t delivered_bytes = 0;
    // The bytes that mounts on the secondary's server have recently sent to the primary (see UploadMeter).
    uint64_t uploaded_bytes = 0;
    // Whether it has yet to apply a record that was sent before the previous sample, and whether it is delaying the set
    // (see LagTracker).
    bool is_behind = false, is_late = false;
    // When the secondary last applied a record, or last had all records.
    int64_t progressed_ms = 0;
  };
  using Secondaries = std::array<Secondary, 2>;

  // Updates the decision. Call either this method or stay_direct() about every kRoleTickMs.
  void sample(int64_t now_ms, const Secondaries& secondaries);
  // Ends the chain, if there is one. Call it instead of sample() while the set is not suitable for a chain.
  void stay_direct();

  // Returns the secondary that passes the records on to `voter`, or a null Id if `voter` gets them from the primary.
  Id middle_for(const Id& voter) const { return chain_ && chain_->tail == voter ? chain_->middle : Id{}; }

 private:
  struct Chain {
    Id middle, tail;
    // When the chain started, and when it last had work to do.
    int64_t began_ms, busy_ms;
    uint64_t direct_bytes_per_ms;  // The rate of the stream just before the chain started.
  };
  struct Sample {
    int64_t at_ms;
    uint64_t bytes;  // The bytes of the stream that were delivered since the previous sample.
  };

  void sample_direct(int64_t now_ms, const Secondaries& secondaries);
  void sample_chain(int64_t now_ms, Chain& chain, const Secondary& middle, const Secondary& tail);
  // Adds the sample, and returns the rate over the last `window_ms` in bytes per millisecond. Returns no value if the
  // samples do not cover the window yet.
  std::optional<uint64_t> rate_with(const Sample& sample, int64_t window_ms);
  // Ends a chain that has stalled or is too slow, and delays the next attempt.
  void give_up(int64_t now_ms, Id tail);

  std::optional<Chain> chain_;
  std::deque<Sample> samples_;
  // The tail of the last failed chain. Other things being equal, it becomes the middle of the next one.
  Id failed_tail_;
  // No chain starts before `backoff_until_ms_`. The next failure causes a delay of `backoff_ms_`.
  int64_t backoff_until_ms_ = 0, backoff_ms_ = kChainBackoffFirstMs;
};

}  // namespace voldfs::replica
