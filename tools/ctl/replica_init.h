#pragma once

#include "brick/store/disk/state/store_options.h"
#include "tools/ctl/command.h"

// voldctl brick init, for a replica.
namespace voldfs::ctl {

// Whether the options mean a replica of their map, by its id or its path.
bool names_replica(const store::StoreOptions& options);

// Refuses `is_first` if a running replica shows that the set has begun.
Explained<Report> init_replica(const store::StoreOptions& options, bool is_first);

}  // namespace voldfs::ctl
