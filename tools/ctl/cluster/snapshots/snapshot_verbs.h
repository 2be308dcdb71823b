#pragma once

#include "tools/ctl/verb.h"

// The verbs of `voldctl snapshot`, whose forms are in noun_snapshot.cc. An error is the bare reason.
namespace voldfs::ctl {

using SnapshotVerb = Explained<Report>(const Place& place, const VerbLine& line);

SnapshotVerb show_snapshot_list, show_snapshot_info, show_snapshot_status;  // listing_verbs.cc
SnapshotVerb create_snapshot, delete_snapshots, configure_snapshots;        // keeping_verbs.cc
SnapshotVerb show_snapshot_diff, restore_from_snapshot;                     // restore_verbs.cc

inline constexpr const char* kNoSnapshotsText = "No snapshots present\n";

}  // namespace voldfs::ctl
