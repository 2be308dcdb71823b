#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "mgmt/state/commands.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/verb.h"

// The steps that the verbs of `voldctl volume` share.
namespace voldfs::ctl {

// Replaces each HOST, whatever this machine calls it, by the name that the cluster has for it. The daemon refuses the
// others.
void name_peers(const Place& place, Arguments& bricks);

// Takes all volumes, or this one, out of the reading. With thousands, every copy takes its time.
Explained<Json> take_volumes(Reading& reading, const std::string& name);
// The same for a verb that takes exactly one volume.
Explained<Json> take_one_volume(Reading& reading, const std::string& name);
// Removes all bricks but `brick` from the volume `name`. Its HOST is the node's name or address. Of a replica, its
// whole set stays.
Explained<void> keep_brick(Json& volumes, const std::string& name, const std::string& brick);

// Adds a line to the report's note.
void add_note(Report& report, const std::string& sentence);

using mgmt::kRequestOp;
// Gives the command with this kRequestOp, which an older voldmgmt may not know.
Explained<Json> change_volume(const Place& place, const char* op, const std::string& name, mgmt::Request request,
                              RefusalCause* cause = nullptr);
// "volume start: vol: success", or why not. The result's "notes" become the note.
Explained<Report> changed(const std::string& verb, const std::string& name, const Explained<Json>& result,
                          const std::string& more = "");

// Waits until the volume's bricks with the ordinals `first` to `last` are up, or down. Returns those that are missing
// at the deadline, as [{brick, trouble}]. They are no failure of the change, which has happened.
Json await_bricks(const Place& place, const std::string& verb, const std::string& name, bool online, size_t first = 0,
                  size_t last = SIZE_MAX);
// Adds what await_bricks() has returned.
Report with_pending(Report report, const Json& pending, bool online);
// The same for bricks that are late in another way, which `heading` names.
void add_pending(Report& report, const Json& pending, const std::string& heading);

}  // namespace voldfs::ctl
