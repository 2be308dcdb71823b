#pragma once

#include "brick/wire/message.h"

namespace voldfs::server {

struct ServerState;

// Call with the status of each request, before its slot notes that. If it is an error of the disk, this finds what
// cannot be read, and tells the replica set or else the brick's status.
void examine_disk_error(ServerState& server, uint64_t session, const wire::RequestView& request, int status);

// What the client is told of a handler's error: EIO for the block layer's own words.
int status_of(const wire::RequestView& request, Error error);

}  // namespace voldfs::server
