#pragma once

#include <memory>
#include <vector>

#include "tools/check/scan.h"

namespace voldfs::check {

// While a snapshot is sound, a repair changes only what none depends on (snapshots.h).
enum class Snapshots : uint8_t { kSpare, kMayBreak };

// Repairs what the scanned bricks tell how to (voldcheck(8)), and deletes no file's data. Objects that take part in a
// transaction are left alone. If a brick could not be read completely, only indexes, shared ids and the counters of
// the other bricks are repaired. While a mover holds anything, only the files of `.voldfs` are. A retired directory
// (roster.h) is not changed. Marks the findings that a new check no longer makes, and adds the new ones and errors.
void repair(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map, Findings& findings,
            Snapshots snapshots = Snapshots::kSpare);

}  // namespace voldfs::check
