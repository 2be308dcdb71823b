#include <CLI/CLI.hpp>

#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/cluster/snapshots/snapshot_verbs.h"

namespace voldfs::ctl {
namespace {

constexpr const char* kNamingSnapshots = "If several volumes have a snapshot of that name, write VOLUME@NAME.";

std::vector<Verb> own_snapshot_verbs() {
  return {
      {.name = "create",
       .summary = "Take a snapshot of a volume",
       .forms = {"NAME VOLUME [no-timestamp]"},
       .example = "before-upgrade vol",
       .run = create_snapshot,
       .details = "The time in UTC is appended to NAME, as in NAME_GMT-2027.01.31-13.05.00.\n"
                  "A volume's first snapshot needs voldmgmt, locks out older bricks, and ends\n"
                  "passthrough. snapshots.md has the costs.\n",
       .tolerated = {"NAME VOLUME [no-timestamp] [description TEXT] [force]"},
       .new_names = {"NAME"}},
      {.name = "list",
       .summary = "List the snapshots, the oldest first",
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
       .details = "The bricks free the space afterwards, as `snapshot status` shows.\n"},
      {.name = "config",
       .summary = "Show or set the schedule",
       .forms = {"[VOLUME]", "VOLUME keep SCHEDULE|off"},
       .example = "vol keep 24x1h,30x1d",
       .run = configure_snapshots,
       .note = "The SCHEDULE 24x1h,30x1d keeps 24 hourly and 30 daily snapshots. Manual ones are never deleted."},
      {.name = "diff",
       .summary = "List what has changed between two snapshots",
       .forms = {"OLDER NEWER"},
       .example = "monday tuesday",
       .run = show_snapshot_diff,
       .note = kNamingSnapshots,
       .details = "A line begins with + (added), - (removed), M (modified) or R (renamed).\n"},
      {.name = "restore",
       .summary = "Roll back a path or the whole volume",
       .forms = {"SNAPSHOT [PATH] [--no-undo]"},
       .example = "monday /home/ada",
       .run = restore_from_snapshot,
       .add_flags =
           [](CLI::App& verb) {
             verb.add_flag_callback(
                 "--no-undo", [] {}, "Keep no snapshot of the present state, which needs less space");
           },
       .note = kNamingSnapshots,
       .details = "PATH begins at the root of the volume. Stop the programs that write there.\n"
                  "Newer files are removed. A snapshot is taken first, for undoing the restore.\n"
                  "After an interruption, run the command again.\n"},
  };
}

Explained<Report> leave_snapshot_active(const Place& place, const VerbLine& line) {
  return SnapshotCatalog::of_names(place, line.all("SNAPSHOT")).map([](const SnapshotCatalog& catalog) {
    Report report = catalog.report();
    report.text = "Nothing was changed: a snapshot can always be read. `features.uss off` hides .snaps.\n";
    return report;
  });
}

Explained<Report> refuse_snapshot_clone(const Place&, const VerbLine&) {
  return explain(
      "voldfs has no clones, because a snapshot shares its files with its volume. Mount HOST:/snaps/NAME/VOLUME, and "
      "copy it into a new volume.");
}

std::vector<Verb> glusterfs_snapshot_verbs() {
  return {{.name = "activate", .forms = {"SNAPSHOT [force]"}, .run = leave_snapshot_active},
          {.name = "deactivate", .forms = {"SNAPSHOT"}, .run = leave_snapshot_active},
          {.name = "clone", .forms = {"[ARGUMENTS...]"}, .run = refuse_snapshot_clone}};
}

// Puts the verb's name before its errors.
Verb with_snapshot_title(Verb verb) {
  verb.run = [title = "snapshot " + verb.name, run = verb.run](const Place& place, const VerbLine& line) {
    return run(place, line).map_error([&](const std::string& why) {
      return why.starts_with(title) ? why : title + ": failed: " + why;
    });
  };
  return verb;
}

}  // namespace

void add_snapshot_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place) {
  CLI::App& noun = add_noun(app, "snapshot", "Take, compare and restore snapshots of volumes");
  for (const auto verbs : {own_snapshot_verbs, glusterfs_snapshot_verbs}) {
    for (const Verb& verb : verbs()) add_verbs(noun, chosen, place, {with_snapshot_title(verb)});
  }
}

}  // namespace voldfs::ctl
