#include <gflags/gflags.h>

#include <cstdio>
#include <iostream>

#include "brick/base/command_line.h"
#include "brick/base/descriptors.h"
#include "dht/map/map_file.h"
#include "tools/check/check_volume.h"
#include "tools/check/export.h"
#include "tools/check/repair.h"
#include "tools/check/report.h"

DEFINE_string(map, "", "Volume map file. Empty: the newest map on the named bricks");
DEFINE_bool(json, false, "Print the findings as one JSON document");
DEFINE_bool(strict, false, "Count pending findings, which interrupted operations leave, as errors");
DEFINE_bool(repair, false, "Repair the findings, and check again. No file's data is deleted");
DEFINE_string(export, "", "Copy the files of the bricks into this new directory, and check nothing");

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
  if (!newest) return explain("no brick has a volume map: give --map=FILE.");
  return *newest;
}

Findings check(const Scans& scans, const dht::VolumeMap& map) {
  Findings findings = check_all(scans, map);
  if (FLAGS_repair) repair(scans, map, findings);
  return findings;
}

int run(const std::vector<std::string>& paths) {
  if (paths.empty()) return complain("name the brick directories to check (voldcheck --help).");
  Scans scans;
  for (const std::string& path : paths) {
    auto scan = scan_brick(path);
    if (!scan) return complain(scan.error());
    scans.push_back(std::move(*scan));
  }
  auto map = find_map(scans);
  if (!map) return complain(map.error());
  Findings findings;
  if (!FLAGS_export.empty()) {
    auto exported = export_files(scans, *map, FLAGS_export);
    if (!exported) return complain(exported.error());
    findings = std::move(*exported);
  } else {
    findings = check(scans, *map);
  }
  std::cout << (FLAGS_json ? to_json(findings, FLAGS_strict) : to_text(findings));
  return is_clean(findings, FLAGS_strict) ? kClean : kFindings;
}

}  // namespace
}  // namespace voldfs::check

int main(int argc, char** argv) {
  voldfs::parse_command_line(
      "checks the bricks of a stopped volume against the disk format.\n"
      "  voldcheck [--map=FILE] [--strict] [--json] [--repair] BRICKDIR...\n"
      "  voldcheck --export=DIR BRICKDIR...\n"
      "Exit status: 0 no errors, 1 errors remain, 2 the check could not run.",
      &argc, &argv);
  (void)voldfs::make_room_for_descriptors();  // one for each directory on the way down; what is too deep is a finding
  return voldfs::check::run({argv + 1, argv + argc});
}
