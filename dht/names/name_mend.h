#pragma once

#include <string>
#include <string_view>

#include "dht/names/adoption.h"
#include "dht/names/object_path.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

// Mends a name that a power cut may have left half changed, from what all bricks have under it
// (docs/design/power-cuts.md). resolve() calls it, for lookups and scrubs alike. It sends nothing while no brick is
// unclean.
//
// `found`: what the authority has answered; null: nothing. `is_unclean`: as that answer has said. Unless the result
// is kNothing, ask the authority again. EBUSY, for a scrub: a client is changing the name.
Result<Searched> mend_name(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved* found,
                           bool is_unclean, const MendOptions& options, const Caller& caller);

// Renames an object whose place another one has a better claim to, to lost_name().
Result<void> set_aside(const Namespace& ns, const NodePtr& dir, std::string_view name, const Part& object,
                       const Caller& caller);

// NAME.lost-ID, or lost-ID for an empty name.
std::string lost_name(std::string_view name, const Id& id);

}  // namespace voldfs::dht
