#pragma once

#include <cstddef>
#include <cstdint>

#include "brick/base/config/replica_entry.h"

namespace voldfs::replica::views {

// Of each list in a view. A replica that was initialized anew may be in it under its old voter id too.
inline constexpr size_t kMembersMax = 2 * kReplicasMax;

inline constexpr size_t kBlockBytes = 4096;  // of the view file

inline constexpr uint32_t kElectionTimeoutMinMs = 50;
inline constexpr int64_t kTickMaxMs = 50;          // how late a timeout or a change of the tree is noticed
inline constexpr int64_t kRedialMs = 40;           // after a failed dial or a broken link
inline constexpr int64_t kQuickRedials = 50;       // then one per heartbeat, and one whenever a peer dials us
inline constexpr int64_t kPromotionMaxMs = 30000;  // then force_promote() reports that the disk hangs

// All times of the protocol. The replicas of a set should agree on the election timeout.
struct Timing {
  int64_t election_timeout_ms = 2500;

  int64_t heartbeat_ms() const { return election_timeout_ms / 10; }
  // Shorter than the time for which a voter is bound, so that clocks may run at different rates.
  int64_t lease_ms() const { return election_timeout_ms * 4 / 5; }
  // After this time a write of the view file counts as failing, until it ends.
  int64_t store_max_ms() const { return election_timeout_ms * 4; }
  int64_t lost_cache_wait_ms() const { return election_timeout_ms * 12; }
};

}  // namespace voldfs::replica::views
