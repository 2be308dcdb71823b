#pragma once

#include "brick/store/past/layers.h"
#include "tools/check/scan.h"

namespace voldfs::check {

// Checks the records in the layers that an intact snapshot needs. Each record must be well formed, and the inodes that
// it relies on must exist. The function reads no file data.
Findings check_snapshot_records(const BrickScan& scan, const store::past::LayerSet& set);

}  // namespace voldfs::check
