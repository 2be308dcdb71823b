#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/ctl/cluster/client/state_source.h"

// The background work of a volume, for `voldctl status` and the dashboard. Pure.
namespace voldfs::ctl {

struct RunningWork {
  std::string volume, kind, brick, progress;
  status::Nullable<double> done{};  // from 0 to 1; none: the brick does not tell
  status::Nullable<uint64_t> seconds_left{};
  VOLDFS_FIELDS(volume, kind, brick, progress, done, seconds_left);
};

// `volume` is from Reading::state. The rebalance or removal, summed over the bricks, if one is in progress.
std::optional<RunningWork> running_task(const std::string& name, const Json& volume, const status::Bricks& bricks);
// All other work, each job once. A heal is listed under the replica that it mends.
std::vector<RunningWork> running_jobs(const std::string& name, const Json& volume, const status::Bricks& bricks);

}  // namespace voldfs::ctl
