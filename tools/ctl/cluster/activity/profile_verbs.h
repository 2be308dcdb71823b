#pragma once

#include "tools/ctl/cluster/client/volume_change.h"

// The verbs that show the counters of a volume's bricks (docs/profiling.md). They need no voldmgmt.
namespace voldfs::ctl {

// voldctl volume profile. Bricks never reset a counter, because metrics rely on that. So an interval is the difference
// from a copy of the counters, which is kept in RUN/profiles.
Explained<Report> profile(const Place& place, const VerbLine& line);

// voldctl volume top (volume_top.cc).
Explained<Report> volume_top(const Place& place, const VerbLine& line);

}  // namespace voldfs::ctl
