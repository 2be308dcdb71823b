#pragma once

#include <string>

#include "brick/replica/net/link.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/state/brick_directory.h"

namespace voldfs::replica {

// Returns the Dialer with which a replica opens links to the other replicas of its set over TCP. Each call looks up the
// address in the current volume map (the volume's configuration) and authenticates with the current keyring, so the
// dialer follows changes of both. Any thread may call the dialer. `directory` and `access` must outlive it.
// `source_address` is the local address to connect from, which is this replica's address in the map; it may be empty.
//
// The dialer reaches whichever replica currently occupies the requested entry of the map. A replica gets a new voter id
// (its id in elections) whenever it is initialized, so Link::peer() may differ from the voter id that was requested.
//
// The dialer fails with the errors of client::Connection::open(), and with:
//   ENOENT           This replica's map does not list the requested replica.
//   EPERM            The other replica's map does not list this one.
//   EXDEV            A different replica is listening at the address.
//   EPROTONOSUPPORT  The other replica runs an older release that does not know this kind of link.
Dialer make_dialer(store::BrickDirectory& directory, server::AccessControl& access, std::string source_address);

}  // namespace voldfs::replica
