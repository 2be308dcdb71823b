#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "brick/replica/net/link.h"
#include "brick/replica/net/primary_searches.h"
#include "brick/replica/net/read_service.h"
#include "brick/server/brick_server.h"
#include "brick/server/state/mount_reports.h"
#include "brick/wire/view.h"

namespace voldfs::replica {

// Accepts all incoming connections of a replica. Only the primary of a replica set runs a BrickServer, and that server
// starts and stops with the role. The gateway owns the listening sockets instead, so that every replica is always
// reachable at the same address.
//
// Each connection is authenticated on its own thread, and is then handled according to its kind:
//
//   - A client that wants a session is handed to the BrickServer if this replica is serving as the primary.
//     Otherwise it is refused with kNotPrimary and the current view, which says who the primary is.
//   - Queries without a session (status, volume map, commands, reads by a local mount) are answered by the gateway.
//   - A link from another replica is passed to Handlers::link.
//
// Background threads reload the keyring, apply the options of a new volume map, and forward that map to the other
// replicas. The replica calls start() once, and calls set_server() whenever it starts or stops serving as the primary.
class Gateway {
 public:
  // The callbacks into the replica. They run concurrently on the gateway's threads, from start() until stop() has
  // returned. Except for map_changed, they are called without any lock of the gateway.
  struct Handlers {
    std::function<wire::ViewBody()> view;  // Returns who the primary is, and whether this replica serves.
    std::function<std::string()> status;   // Returns the replica's status as JSON.
    std::function<std::string(std::string_view)> command;  // Runs a JSON command, and returns the JSON answer.
    std::function<void(LinkKind, Link&)> link;             // Serves a link, which is closed when the call returns.
    std::function<void()> map_changed;                     // Reports a new volume map. These calls never overlap.
    PrimarySearches* searches = nullptr;                   // If not null, tracks the clients that ask for the primary.
    server::MountReports* mount_reports = nullptr;         // If not null, receives the reports that mounts send.
    CopyReader read{};  // Reads file data for a local mount. It is empty on an arbiter.
  };

  // Starts to listen on the addresses in `options`. `directory` and `access` must outlive the gateway. A link stays
  // open for `secret_grace_ms` after its secret has become invalid, because the replicas do not all learn of a new
  // secret at the same moment.
  static Explained<std::unique_ptr<Gateway>> start(const server::BrickServerOptions& options,
                                                   store::BrickDirectory& directory, server::AccessControl& access,
                                                   Handlers handlers, int64_t secret_grace_ms = 0);

  // Calls stop().
  ~Gateway();
  Gateway(const Gateway&) = delete;
  Gateway& operator=(const Gateway&) = delete;

  // Returns the TCP port on which the gateway listens.
  uint16_t port() const;

  // Sets the server that takes over client connections, or null if there is none. After the call returns, the gateway
  // passes nothing more to the previous server. Any thread may call this method.
  void set_server(server::BrickServer* server);

  // Stops listening, shuts down the gateway's connections, and waits for the handlers to return. Connections that were
  // handed to the server stay open.
  void stop();

 private:
  class Impl;
  explicit Gateway(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::replica
