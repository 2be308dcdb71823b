#pragma once

#include <vector>

#include "brick/base/disk/pacer.h"
#include "brick/base/status/operation_metrics.h"
#include "brick/base/status/status.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/state/brick_directory.h"

namespace voldfs::server {

// The fields of a brick's status that need no server: identity, process, map version, access, disk and space.
status::Brick directory_status(store::BrickDirectory& directory, AccessControl& access);

// Adds the families job_*. Jobs of one kind share their series, which has the figures of the slowest.
void expose_jobs(Exposition& text, const std::vector<Pacer::Progress>& jobs);

}  // namespace voldfs::server
