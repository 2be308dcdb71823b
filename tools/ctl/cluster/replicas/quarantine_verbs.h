#pragma once

#include "tools/ctl/cluster/client/volume_change.h"

namespace voldfs::ctl {

// `volume quarantine NAME list|restore|discard ...`. It asks the replicas themselves, and so works with every voldmgmt
// dead.
Explained<Report> manage_quarantine(const Place& place, const VerbLine& line);

}  // namespace voldfs::ctl
