#pragma once

#include <cstdint>
#include <string>

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

struct TopOptions {
  std::string volume = "all";
  double interval_s = 2;
  int64_t count = INT64_MAX;  // of views
};

// voldctl top: prints a view after each interval. On a terminal each view replaces the one before it.
Explained<Report> live_top(const Place& place, const TopOptions& options);

// The tables for a result of activity_between(), in at most `lines_max` lines if that leaves each table two rows.
// Bricks that do not answer come first, and then the busiest.
std::string activity_text(const Json& activity, size_t lines_max);

}  // namespace voldfs::ctl
