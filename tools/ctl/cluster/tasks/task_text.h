#pragma once

#include <optional>
#include <string>

#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/client/state_source.h"

// What voldctl prints of a volume's task, in the words of `gluster`.
namespace voldfs::ctl {

// `volume` is from Reading::state, and `bricks` from Reading::status. No value: the volume has never had a task.
// Throws if the map is damaged.
std::optional<mgmt::TaskStatus> task_of(const Json& volume, const status::Bricks& bricks);

std::string duration_text(uint64_t seconds);  // 1:05:00

// The table of `rebalance status`, the time left, and all that waits.
std::string task_status_text(const mgmt::TaskStatus& status);
// The lines of `volume status` about the task.
std::string task_summary_text(const mgmt::TaskStatus& status);
// From 0 to 1, by bytes. It stays short of 1 until the task is complete, because the rest is an estimate.
double task_share_done(const mgmt::TaskStatus& status);
// One line with a progress bar.
std::string task_progress_text(const mgmt::TaskStatus& status);

}  // namespace voldfs::ctl
