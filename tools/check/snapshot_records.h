#pragma once

#include "brick/store/past/layers.h"
#include "tools/check/scan.h"

namespace voldfs::check {

// Checks the records of the layers that a sound snapshot needs: their form, and that the inodes exist which they rely
// on. It reads no data.
Findings check_snapshot_records(const BrickScan& scan, const store::past::LayerSet& set);

}  // namespace voldfs::check
