#pragma once

#include "brick/wire/message.h"

namespace voldfs::server {

// Whether a read-only volume refuses this request of a mount: it begins a change that an application has asked for.
// Steps that finish or undo such a change go on, and so does the upkeep of stubs and directory copies, which readers
// need.
bool begins_change(const wire::RequestView& request);

}  // namespace voldfs::server
