#pragma once

#include <string>

#include "brick/replica/net/link.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/state/brick_directory.h"

namespace voldfs::replica {

// Makes links over TCP, by the map and the keyring as they are at each call. `directory` and `access` outlive the
// dialer, which is for any thread. `source_address`: this replica's in the map; may be empty.
//
// It reaches whoever holds that entry of the map now, so Link::peer() may be another voter id than was asked for.
// ENOENT: our map does not list the replica. EPERM: its map does not list us. EXDEV: somebody else listens there.
// Otherwise as client::Connection::open().
Dialer make_dialer(store::BrickDirectory& directory, server::AccessControl& access, std::string source_address);

}  // namespace voldfs::replica
