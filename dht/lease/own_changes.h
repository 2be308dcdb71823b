#pragma once

#include <array>

#include "brick/wire/message.h"

namespace voldfs::dht {

// The files whose attributes the request may have changed, if any: bricks do not tell this mount of its own changes.
// What they tell others is in brick/server/ops/lease_effects.cc; this also has changes of the time of last access.
std::array<Id, 2> files_changed_by(const wire::Request& request, const wire::Reply& reply);

// What the kernel makes of a file's attributes behind such a change.
enum class KernelsView {
  kNew,        // it gets or works out the new ones itself, and ignores older answers (fs/fuse: attr_version)
  kAsksAgain,  // but still takes in what was answered before
  kUnchanged,  // it expects no change of this file
};
KernelsView kernels_view_after(const wire::Request& request, const wire::Reply& reply);

}  // namespace voldfs::dht
