#include <gflags/gflags.h>

#include <algorithm>
#include <cstdio>
#include <iostream>

#include "brick/base/config/command_line.h"
#include "brick/base/descriptors.h"
#include "dht/map/map_file.h"
#include "tools/check/check_volume.h"
#include "tools/check/export.h"
#include "tools/check/repair.h"
#include "tools/check/replicas.h"
#include "tools/check/report.h"
#include "tools/check/snapshots.h"

DEFINE_string(map, "", "Volume map file. If empty, use the newest one on the specified bricks");
DEFINE_bool(json, false, "Print the findings as one JSON document");
DEFINE_bool(strict, false, "Count pending findings, which are left by interrupted operations, as errors");
DEFINE_bool(
    repair, false,
    "Repair the findings, and check again. On a replica, the next heal then deletes files that the primary lacks");
DEFINE_bool(break_snapshots, false, "With --repair: also make the repairs that permanently break snapshots");
DEFINE_bool(compare, false, "Also compare the specified replicas of each set, including their data");
DEFINE_string(export, "", "Copy the files of the bricks into this new directory instead of checking them");

namespace voldfs::check {
namespace {

constexpr int kClean = 0, kFindings = 1, kUsage = 2;

int complain(const std::string& sentence) {
  std::cerr << "voldcheck: " << sentence << "\n";
  return kUsage;
}

using Scans = std::vector<std::unique_ptr<BrickScan>>;

Explained<dht::VolumeMap> find_map(const Scans& scans) {
  if (!FLAGS_map.empty()) return dht::read_map_file(FLAGS_map);
  const dht::VolumeMap* newest = nullptr;
  for (const auto& scan : scans) {
    if (scan->map && (!newest || scan->map->version > newest->version)) newest = &*scan->map;
  }
  if (!newest) return explain("no brick has a volume map. Specify --map=FILE.");
  return *newest;
}

void append(Findings& findings, const Findings& more) { findings.insert(findings.end(), more.begin(), more.end()); }

Explained<Findings> check_and_compare(const Selection& selection, const dht::VolumeMap& map) {
  Findings findings = check_all(selection.bricks, map);
  append(findings, check_other_replicas(selection));
  if (!FLAGS_compare) return findings;
  const auto differences = compare_sets(selection);
  if (!differences) return differences;
  append(findings, *differences);
  return findings;
}

Explained<Findings> check_and_repair(const Selection& selection, const dht::VolumeMap& map) {
  Findings findings = check_all(selection.bricks, map), of_others = check_other_replicas(selection);
  const auto is_left_to_heal = [](const Finding& each) {
    return each.severity == Severity::kError && each.kind != "replica" && each.kind != "secret" && each.kind != "map";
  };
  const bool spares_snapshots = !FLAGS_break_snapshots && has_sound_snapshots(bricks_in_service(selection.bricks, map));
  const auto is_withheld = [&](const Finding& each) { return spares_snapshots && snapshots_broken_by_repair(each) != 0; };
  const auto is_reason = [&](const Finding& each) {
    return spares_snapshots ? each.severity == Severity::kError && !is_withheld(each) : each.severity != Severity::kNote;
  };
  // The repair of a replica costs a full heal, so it needs a reason.
  const bool has_replicas = std::ranges::any_of(selection.bricks, &BrickScan::is_replica);
  if (!has_replicas || std::ranges::any_of(findings, is_reason) || std::ranges::any_of(of_others, is_left_to_heal)) {
    const auto notes = prepare_sets_for_repair(selection);
    if (!notes) return notes;
    repair(selection.bricks, map, findings, FLAGS_break_snapshots ? Snapshots::kMayBreak : Snapshots::kSpare);
    append(findings, *notes);
    for (Finding& finding : of_others)
      if (is_left_to_heal(finding)) finding.severity = Severity::kPending;
  }
  if (const auto first = std::ranges::find_if(findings, is_withheld); first != findings.end())
    findings.push_back(
        {Severity::kError, "repair", first->brick, "/",
         "has errors whose repair would permanently break snapshots. Start the volume, and copy what you need from the "
         "snapshots. Then repair again with --break_snapshots",
         false});
  append(findings, of_others);
  return findings;
}

Explained<Findings> export_best(Selection& selection, const dht::VolumeMap& map) {
  const Findings warnings = fall_back_on_outdated(selection);
  if (selection.bricks.empty()) return explain("an arbiter has no files to export.");
  auto findings = export_files(selection.bricks, map, FLAGS_export);
  if (findings) append(*findings, warnings);
  return findings;
}

int run(const std::vector<std::string>& paths) {
  if (paths.empty()) return complain("specify the brick directories to check. See `voldcheck --help`.");
  if (FLAGS_compare && (FLAGS_repair || !FLAGS_export.empty()))
    return complain("--compare cannot be used with --repair or --export.");
  if (FLAGS_break_snapshots && !FLAGS_repair) return complain("--break_snapshots requires --repair.");
  Scans scans;
  for (const std::string& path : paths) {
    auto scan = scan_brick(path);
    if (!scan) return complain(scan.error());
    scans.push_back(std::move(*scan));
  }
  auto map = find_map(scans);
  if (!map) return complain(map.error());
  Selection selection = select_bricks(std::move(scans), *map);
  if (FLAGS_export.empty())
    if (const auto distinct = check_distinct(selection, *map); !distinct) return complain(distinct.error());
  const auto findings = !FLAGS_export.empty() ? export_best(selection, *map)
                        : FLAGS_repair        ? check_and_repair(selection, *map)
                                              : check_and_compare(selection, *map);
  if (!findings) return complain(findings.error());
  std::cout << (FLAGS_json ? to_json(*findings, FLAGS_strict) : to_text(*findings));
  return is_clean(*findings, FLAGS_strict) ? kClean : kFindings;
}

}  // namespace
}  // namespace voldfs::check

int main(int argc, char** argv) {
  voldfs::parse_command_line(
      "checks the bricks of a stopped volume against the disk format.\n"
      "  voldcheck [--map=FILE] [--strict] [--json] [--repair [--break_snapshots] | --compare] BRICKDIR...\n"
      "  voldcheck --export=DIR BRICKDIR...\n"
      "Exit status: 0 no errors, 1 errors remain, 2 the check could not run.",
      &argc, &argv);
  (void)voldfs::make_room_for_descriptors();  // one for each directory on the way down; what is too deep is a finding
  return voldfs::check::run({argv + 1, argv + argc});
}
