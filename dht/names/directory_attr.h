#pragma once

#include <vector>

#include "dht/names/namespace.h"

namespace voldfs::dht {

// A directory's attributes and record from its home, or from the backup while home is down, merged over its set.
Result<Entry> stat_directory(const Namespace& ns, const NodePtr& dir, const Caller& caller);

// Merges the attributes of the other members into `home`, the reply of home or of the backup. Asks only members whose
// attributes are not cached. `grants` gets their grants.
Result<wire::Attr> merge_directory(const Namespace& ns, const NodePtr& dir, const wire::EntryBody& home,
                                   const Caller& caller, std::vector<Grant>& grants);

}  // namespace voldfs::dht
