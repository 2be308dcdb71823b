#pragma once

#include "tools/ctl/cluster/client/volume_change.h"

// voldctl volume set, reset and get.
namespace voldfs::ctl {

// A change of access waits for the bricks, here and in reset_options().
Explained<Report> set_options(const Place& place, const VerbLine& line);
Explained<Report> reset_options(const Place& place, const VerbLine& line);
Explained<Report> get_options(const Place& place, const VerbLine& line);

// Adds to a report that shows options a note of those that have no effect.
void note_options_without_effect(const Json& options, Report& report);

}  // namespace voldfs::ctl
