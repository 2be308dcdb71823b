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

// Accepts all incoming connections of a replica. A replica set is a group of replicas that store the same files, and
// only its primary runs a BrickServer, which serves the clients. That server starts and stops with the role. The
// gateway owns the listening sockets instead, so that every replica is always reachable at the same address.
//
// Each connection is authenticated on its own thread, and is then handled according to its kind:
//
//   - A client that wants a session (to open and lock files) is handed to the BrickServer if that server is running.
//     Otherwise it is refused with kNotPrimary and the result of Handlers::view, which names the primary.
//   - Queries without a session (status, volume map, commands, reads by a local mount) are answered by the gateway.
//   - A link (a connection from another replica of the set) is passed to Handlers::link.
//
// A mount (a client) on the same server may read file data from a secondary, so that the data does not cross the
// network. Such reads need no session, because a secondary has no BrickServer that could provide one.
//
// Background threads reload the keyring, apply the options of a new volume map (the volume's configuration), and
// forward that map to the other replicas. The replica calls start() once, and calls set_server() whenever it starts or
// stops serving as the primary.
class Gateway {
 public:
  // The callbacks into the replica. They run concurrently on the gateway's threads, from start() until stop() has
  // returned. They are called without any lock of the gateway, except for map_changed. That callback runs under the
  // lock that serializes new maps, so it must not call stop(), set_server() or anything else that may wait for the
  // gateway.
  struct Handlers {
    std::function<wire::ViewBody()> view;  // Returns who the primary is, and whether this replica serves.
    std::function<std::string()> status;   // Returns the replica's status as JSON.
    std::function<std::string(std::string_view)> command;  // Runs a JSON command, and returns the JSON answer.
    std::function<void(LinkKind, Link&)> link;             // Serves a link, which is closed when the call returns.
    std::function<void()> map_changed;                     // Reports a new volume map. These calls never overlap.
    // If not null, tracks the clients that keep asking who the primary is, which shows that they cannot reach it.
    PrimarySearches* searches = nullptr;
    // If not null, receives the reports of mounts whose calls hang or fail, so that the status can show them.
    server::MountReports* mount_reports = nullptr;
    CopyReader read{};  // Reads file data for a local mount. The function is unset on an arbiter, which has no files.
  };

  // Starts to listen on the addresses in `options`. `directory` is the brick's directory, which stores the replica's
  // identity and the volume map, and `access` decides who may connect. Both must outlive the gateway. A link stays open
  // for `secret_grace_ms` after its secret has become invalid, because the replicas do not all learn of a new secret at
  // the same moment.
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
