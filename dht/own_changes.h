#pragma once

#include <array>

#include "brick/wire/message.h"

namespace voldfs::dht {

// The files whose attributes the request may have changed, if any: bricks do not tell this mount of its own changes.
// What they tell others is in brick/server/lease_effects.cc; this also has changes of the time of last access.
std::array<Id, 2> files_changed_by(const wire::Request& request, const wire::Reply& reply);

// Whether the kernel, behind such a change of a file, still takes in what was answered before it. It does not where it
// gets or works out the new attributes itself (fs/fuse: attr_version).
bool leaves_older_answers_valid(wire::Op op);

}  // namespace voldfs::dht
