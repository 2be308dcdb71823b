#pragma once

#include <cstddef>
#include <cstdint>

#include "brick/base/config/replica_entry.h"

// The limits and timeouts of the view protocol, by which the replicas of a set elect their primary.
namespace voldfs::replica::views {

// The maximum length of each list of replicas in a view (view.h). It is twice the number of replicas, because a replica
// that was initialized again may be listed under both its old and its new voter id (its id in elections).
inline constexpr size_t kMembersMax = 2 * kReplicasMax;

// The block size of the view file and of the watermark file.
inline constexpr size_t kBlockBytes = 4096;

// Voter::start() rejects a shorter election timeout.
inline constexpr uint32_t kElectionTimeoutMinMs = 50;

// The voter notices an expired timeout or a change in the state of the replica's files within this time.
inline constexpr int64_t kTickMaxMs = 50;

// The pause before the voter reconnects after a failed attempt or a broken link.
inline constexpr int64_t kRedialMs = 40;

// After this many failures in a row, the voter reconnects only once per heartbeat interval, and whenever a peer
// connects to it.
inline constexpr int64_t kQuickRedials = 50;

// If storing a forced promotion takes longer than this, force_promote() reports that the view file cannot be written.
inline constexpr int64_t kPromotionMaxMs = 30000;

// Derives all times of the protocol from the election timeout. The replicas of a set should use the same timeout.
struct Timing {
  // How long a voter refuses other candidates (is bound) after it has promised a term or granted a lease.
  int64_t election_timeout_ms = 2500;

  // The interval between two periodic heartbeats.
  int64_t heartbeat_ms() const { return election_timeout_ms / 10; }

  // The length of a primary's lease. It is shorter than the time for which a voter is bound, so that the lease expires
  // first even if the clocks run at different rates.
  int64_t lease_ms() const { return election_timeout_ms * 4 / 5; }

  // A write of the view file that takes longer than this counts as failed until it completes.
  int64_t store_max_ms() const { return election_timeout_ms * 4; }

  // How long a replica that has lost its page cache waits for missing replicas, which may have more recent data, before
  // it becomes a candidate.
  int64_t lost_cache_wait_ms() const { return election_timeout_ms * 12; }
};

}  // namespace voldfs::replica::views
