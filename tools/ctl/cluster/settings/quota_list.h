#pragma once

#include "mgmt/state/cluster_state.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/form.h"

namespace voldfs::ctl {

inline constexpr uint32_t kAskQuotasMs = 2'000;

// voldctl volume quota NAME list, and list-objects. No `paths`: all that have such a limit.
Explained<Report> list_quotas(const Place& place, const std::string& name, bool of_objects, const Arguments& paths);

// The options by which GlusterFS shows whether quotas are on. None if they never were.
std::map<std::string, std::string> quota_options(const Json& map);

// The quotas of all started volumes as `list` has them in JSON, each with its "volume".
Explained<Json> all_quotas(const Place& place);

}  // namespace voldfs::ctl
