#include <CLI/CLI.hpp>

#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/cluster/snapshots/snapshot_verbs.h"

namespace voldfs::ctl {
namespace {

constexpr const char* kNamingSnapshots = "If several volumes have a snapshot with the same name, specify VOLUME@NAME.";

std::vector<Verb> own_snapshot_verbs() {
  return {
      {.name = "create",
       .summary = "Take a snapshot of a volume",
       .forms = {"NAME VOLUME [no-timestamp]"},
       .example = "before-upgrade vol",
       .run = create_snapshot,
       .details = "The time in UTC is appended to NAME, as in NAME_GMT-2027.01.31-13.05.00, unless\n"
                  "you specify no-timestamp. Users can read the snapshot in DIRECTORY/.snaps.\n"
                  "\n"
                  "The first snapshot of a volume requires voldmgmt, and enables snapshots on the\n"
                  "volume permanently. This has the following effects:\n"
                  "  - Servers that run a release before 0.4.0 can no longer join the cluster or\n"
                  "    serve the volume.\n"
                  "  - Mounts from before 0.4.0 keep working without .snaps, but cannot create a\n"
                  "    file that belongs on a brick that is full or being removed.\n"
                  "  - Mounts stop using passthrough (direct access to the files of a local brick).\n"
                  "\n"
                  "While snapshots exist:\n"
                  "  - Deleting a file, or moving it in a rebalance, does not free the space that\n"
                  "    a snapshot still needs.\n"
                  "  - The first time that data is overwritten or truncated after a snapshot, the\n"
                  "    old data is kept. On a full disk this fails with ENOSPC, and so can rm.\n"
                  "  - Files in .snaps keep their old permissions, even after a later chmod.\n"
                  "\n"
                  "See snapshots.md in the manual for details.\n",
       .tolerated = {"NAME VOLUME [no-timestamp] [description TEXT] [force]"},
       .new_names = {"NAME"}},
      {.name = "list",
       .summary = "List snapshots, oldest first",
       .forms = {"[VOLUME]"},
       .example = "vol",
       .run = show_snapshot_list},
      {.name = "info",
       .summary = "Describe snapshots",
       .forms = {"[SNAPSHOT]", "volume VOLUME"},
       .example = "volume vol",
       .run = show_snapshot_info,
       .note = kNamingSnapshots},
      {.name = "status",
       .summary = "Show the space that snapshots use",
       .forms = {"[SNAPSHOT]", "volume VOLUME"},
       .example = "volume vol",
       .run = show_snapshot_status,
       .note = kNamingSnapshots},
      {.name = "delete",
       .summary = "Delete snapshots",
       .forms = {"SNAPSHOT|all", "volume VOLUME"},
       .example = "monday",
       .run = delete_snapshots,
       .note = kNamingSnapshots,
       .details = "The space is freed in the background. `snapshot status` shows the progress.\n"},
      {.name = "config",
       .summary = "Show or set the snapshot schedule",
       .forms = {"[VOLUME]", "VOLUME keep SCHEDULE|off"},
       .example = "vol keep 24x1h,30x1d",
       .run = configure_snapshots,
       .note = "For example, the SCHEDULE 24x1h,30x1d takes a snapshot every hour, and keeps 24 hourly and 30 daily "
               "snapshots. The schedule never deletes manual snapshots. Setting a schedule enables snapshots "
               "permanently; see `voldctl snapshot create --help`."},
      {.name = "diff",
       .summary = "List what has changed between two snapshots",
       .forms = {"OLDER NEWER"},
       .example = "monday tuesday",
       .run = show_snapshot_diff,
       .note = kNamingSnapshots,
       .details = "Each line starts with + (added), - (removed), M (modified) or R (renamed).\n"
                  "To compare with the current state of the volume, take a new snapshot first.\n"},
      {.name = "restore",
       .summary = "Roll back a path or the whole volume",
       .forms = {"SNAPSHOT [PATH] [--no-undo]"},
       .example = "monday /home/ada",
       .run = restore_from_snapshot,
       .add_flags =
           [](CLI::App& verb) {
             verb.add_flag_callback(
                 "--no-undo", [] {}, "Save space by keeping no snapshot of the current state");
           },
       .note = kNamingSnapshots,
       .details = "PATH starts at the root of the volume, not at the mount point. Without PATH, the\n"
                  "whole volume is restored. Stop the programs that write below PATH first.\n"
                  "\n"
                  "All changes below PATH since SNAPSHOT are reverted, and files that were created\n"
                  "since then are removed. The current state is first saved as a snapshot, so that\n"
                  "you can undo the restore. If the restore is interrupted, run it again.\n"},
  };
}

Explained<Report> leave_snapshot_active(const Place& place, const VerbLine& line) {
  return SnapshotCatalog::of_names(place, line.all("SNAPSHOT")).map([](const SnapshotCatalog& catalog) {
    Report report = catalog.report();
    report.text =
        "Nothing was changed, because snapshots are always active. To hide .snaps, set the option features.uss to "
        "off.\n";
    return report;
  });
}

Explained<Report> refuse_snapshot_clone(const Place&, const VerbLine&) {
  return explain(
      "voldfs cannot clone a snapshot, because a snapshot shares its files with its volume. Instead, mount "
      "HOST:/snaps/NAME/VOLUME and copy its contents into a new volume.");
}

std::vector<Verb> glusterfs_snapshot_verbs() {
  return {{.name = "activate", .forms = {"SNAPSHOT [force]"}, .run = leave_snapshot_active},
          {.name = "deactivate", .forms = {"SNAPSHOT"}, .run = leave_snapshot_active},
          {.name = "clone", .forms = {"[ARGUMENTS...]"}, .run = refuse_snapshot_clone}};
}

}  // namespace

void add_snapshot_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place) {
  CLI::App& noun = add_noun(app, "snapshot", "Take, compare and restore snapshots of volumes");
  for (const auto verbs : {own_snapshot_verbs, glusterfs_snapshot_verbs}) {
    for (const Verb& verb : verbs()) add_verbs(noun, chosen, place, {with_title("snapshot", verb)});
  }
}

}  // namespace voldfs::ctl
