#pragma once

#include "brick/wire/message.h"

namespace voldfs::server {

struct ServerState;

// Call with the status of each request, before its slot notes that. If it is an error of the disk, this finds what
// cannot be read, and tells the replica set or else the brick's status.
void examine_disk_error(ServerState& server, uint64_t session, const wire::RequestView& request, int status);

}  // namespace voldfs::server
