#pragma once

#include <string>

#include "tools/csi/call/volume_session.h"

namespace voldfs::csi {

// Removes the directory `name` of `parent` with all that is in it. It goes by ids and follows no link, so it cannot be
// led out of the tree. It prolongs the session for as long as it makes progress. A refusal has the path from `name` on.
Answer<void> remove_tree(VolumeSession& session, const dht::NodePtr& parent, const std::string& name,
                         const dht::NodePtr& directory);

}  // namespace voldfs::csi
