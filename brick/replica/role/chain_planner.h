#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <optional>

#include "brick/base/id.h"
#include "brick/replica/net/link.h"
#include "brick/replica/role/limits.h"

namespace voldfs::replica {

// Decides when a primary sends its records only to one secondary, the middle, which passes them on to the other, the
// tail (docs/design/replication.md, "The chain"). It tries that when the wire holds the stream up, and keeps it while
// it is faster. No invariant depends on it. No I/O; one thread.
class ChainPlanner {
 public:
  struct Secondary {
    Id voter;
    Transit transit{};
    uint64_t delivered_bytes = 0;             // by the primary's link to it, since the sample before
    uint64_t uploaded_bytes = 0;              // lately, by the mounts on its host
    bool is_behind = false, is_late = false;  // as in LagTracker
    int64_t progressed_ms = 0;
  };
  using Secondaries = std::array<Secondary, 2>;

  // Call one of these about every kRoleTickMs. The second: the set is not fit for a chain.
  void sample(int64_t now_ms, const Secondaries& secondaries);
  void stay_direct();

  // None: it gets the records from the primary.
  Id middle_for(const Id& voter) const { return chain_ && chain_->tail == voter ? chain_->middle : Id{}; }

 private:
  struct Chain {
    Id middle, tail;
    int64_t began_ms, busy_ms;
    uint64_t direct_bytes_per_ms;  // just before
  };
  struct Sample {
    int64_t at_ms;
    uint64_t bytes;  // of the stream, since the one before
  };

  void sample_direct(int64_t now_ms, const Secondaries& secondaries);
  void sample_chain(int64_t now_ms, Chain& chain, const Secondary& middle, const Secondary& tail);
  // Adds the sample, and returns the bytes per ms of the last `window_ms`. Nothing: the samples are too few.
  std::optional<uint64_t> rate_with(const Sample& sample, int64_t window_ms);
  void give_up(int64_t now_ms, Id tail);

  std::optional<Chain> chain_;
  std::deque<Sample> samples_;
  Id failed_tail_;
  int64_t backoff_until_ms_ = 0, backoff_ms_ = kChainBackoffFirstMs;
};

}  // namespace voldfs::replica
