#pragma once

#include <vector>

#include "brick/wire/ops.h"
#include "dht/node/node.h"

// How requests name a node, and which subvolumes they go to.
namespace voldfs::dht {

wire::DirRef dir_ref(const NodePtr& dir);
wire::ObjectRef object_ref(const NodePtr& node);  // id and handle; of a directory the id alone

// The members of a set, home first.
std::vector<SubvolumeId> home_first(const wire::BrickSet& set, SubvolumeId home);
// The subvolumes that have the directory, home first.
std::vector<SubvolumeId> set_of(const NodePtr& dir);

}  // namespace voldfs::dht
