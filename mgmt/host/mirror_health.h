#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// Decides whether a mirror is late, at its own site and at its source (docs/mirrors.md). Everything that shows mirrors
// uses these functions. They work on what the bricks report, and ask nobody. `now_s` is in seconds since 1970.
namespace voldfs::mgmt {

// A volume that is a mirror, or was one until it was promoted.
struct MirrorStatus : status::Mirror {
  std::string name{};
  status::Nullable<int64_t> lag_s{};  // The age of the newest common snapshot. It is null before the first copy.
  bool late = false;
  VOLDFS_FIELDS_AFTER(status::Mirror, name, lag_s, late);

  static MirrorStatus of(const std::string& volume, const status::Mirror& mirror, int64_t now_s);
};

// A mirror as its source sees it.
struct FollowerStatus : status::Follower {
  std::string name{};  // The name of the source.
  std::string key_name{};
  std::string snapshot{};  // The name of the base. It is empty if there is none, or if it has been deleted.
  status::Nullable<int64_t> lag_s{};
  bool late = false;
  VOLDFS_FIELDS_AFTER(status::Follower, name, key_name, snapshot, lag_s, late);
};

struct MirrorHealth {
  std::vector<MirrorStatus> mirrors{};  // A single volume has at most one.
  std::vector<FollowerStatus> followers{};
  VOLDFS_FIELDS(mirrors, followers);

  // Returns nothing if the volume is stopped, or if it is not a mirror and has no follower that counts.
  static std::optional<MirrorHealth> of(const dht::VolumeMap& map, const status::Bricks& bricks, int64_t now_s);
  bool is_late() const;
};

inline bool is_read_only_mirror(const status::Mirroring& mirroring) {
  return mirroring.mirror.has_value() && mirroring.mirror->state != status::MirrorState::kPromoted;
}

// Returns the findings of doctor. A late mirror is an error.
Json examine_mirrors(const dht::VolumeMap& map, const status::Bricks& bricks, int64_t now_s);

}  // namespace voldfs::mgmt
