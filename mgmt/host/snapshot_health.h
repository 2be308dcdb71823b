#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// What monitoring shows of a volume's snapshots, put together from what its bricks report. Pure.
namespace voldfs::mgmt {

struct SnapshotHealth {
  uint64_t count = 0, broken = 0;
  status::Nullable<int64_t> age_s{};  // of the newest that is not broken
  uint64_t bytes = 0, inodes = 0;     // estimates, of one copy of each brick that answers
  std::string schedule{};
  bool missed = false;
  VOLDFS_FIELDS(count, broken, age_s, bytes, inodes, schedule, missed);

  // None: no brick tells of snapshots. `now_s`: since 1970.
  static std::optional<SnapshotHealth> of(const dht::VolumeMap& map, const status::Bricks& bricks, int64_t now_s);
};

// The findings of doctor.
Json examine_snapshots(const dht::VolumeMap& map, const status::Bricks& bricks, int64_t now_s);

}  // namespace voldfs::mgmt
