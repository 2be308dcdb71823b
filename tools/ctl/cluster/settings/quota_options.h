#pragma once

#include "brick/base/config/volume_options.h"
#include "tools/ctl/cluster/client/volume_change.h"

// GlusterFS has the settings of quotas among the volume's options, and voldfs in the table of quotas. The option
// features.default-soft-limit waits while quotas are off. While they are on, it only remembers how the table's value
// was written, because configuration tools compare that text.
namespace voldfs::ctl {

// The stored options of a volume map, with what its quotas say in their place.
OptionValues options_with_quotas(const Json& map);

// Gives the table of the volume this default soft limit. Does nothing while quotas are off.
// Returns the former percentage, if it has changed.
Explained<std::optional<uint32_t>> apply_soft_limit(const Place& place, const std::string& name,
                                                    const std::string& percent);
// Call after `volume quota NAME ACTION` has succeeded. As in GlusterFS, `disable` resets the options of quotas.
Explained<void> follow_quota_action(const Place& place, const std::string& name, const std::string& action);

}  // namespace voldfs::ctl
