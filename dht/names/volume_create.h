#pragma once

#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

// Makes something new on another brick, with a stub at the name's authority, which has said that it has no room.
// `make`: the request that makes it, as `id`. `id` is another one after each try that has failed: what is left of that
// may be removed late. `brick` is set to the brick that has it. ENOSPC: no brick has room; one that is down is waited
// for if no other has any.
Result<wire::Reply> place_elsewhere(Volume::Impl& volume, const NodePtr& dir, std::string_view name, Id& id,
                                    wire::ObjectType type, const MakeDirRequest& make, const Caller& caller,
                                    uint16_t& brick);

}  // namespace voldfs::dht
