#pragma once

#include <cstdint>
#include <functional>

#include "brick/base/mutex.h"
#include "brick/replica/net/gateway.h"
#include "brick/replica/net/link_opening.h"
#include "brick/server/net/handshake.h"
#include "brick/server/net/request_channel.h"

namespace voldfs::replica {

// The state that all connections of one Gateway share. Any thread may use it.
struct GatewayContext {
  store::BrickDirectory& directory;
  server::AccessControl& access;
  const Gateway::Handlers handlers;
  const std::function<void()> apply_map;  // Called after a connection has stored a new volume map (configuration).
  const int64_t secret_grace_ms;          // How long a link stays open after its secret has become invalid.
  Mutex<LockLevel::kGateway> server_mutex{};
  server::BrickServer* server GUARDED_BY(server_mutex) = nullptr;  // Null unless this replica runs the brick server.
};

// One incoming connection of a replica, from accept() until it is closed or handed to the brick server. After the
// handshake, the connection turns out to be a client that wants a session (which only the primary's server can
// provide), a series of queries without a session, or a link (a connection from another replica of the set).
//
// The Gateway creates one object for each connection and runs serve() on a dedicated thread, so that all I/O can simply
// block. Any thread may call the other methods, which the Gateway uses to limit the number of connections, to enforce a
// changed access policy, and to stop.
class GatewayConnection {
 public:
  // What the connection is being used for. The Gateway limits the number of connections in each phase but kOver.
  enum class Phase : uint8_t { kHandshake, kQueries, kLink, kOver };

  GatewayConnection(GatewayContext& context, server::Incoming incoming)
      : context_(context), peer_(std::move(incoming.peer)), socket_(std::move(incoming.socket)) {}

  // Runs the handshake and serves the connection. Returns when the connection has ended or the server has taken it.
  void serve();

  Phase phase() const;

  // Shuts the socket down, which makes serve() return. It does not affect a connection that the server has taken.
  void cut();

  // Calls cut() if this connection is a link that `policy` no longer allows. An invalid secret is tolerated for
  // GatewayContext::secret_grace_ms.
  void cut_unless_kept(const server::AccessPolicy& policy);

 private:
  void serve_authenticated(server::Authenticated& client);

  // Passes the socket to the brick server. Returns false if there is no server.
  bool hand_to_server(server::Authenticated& client);
  int socket() const;
  void count_refusal();
  void enter(Phase phase, const server::ConnectionInfo& info);
  void answer_queries(server::RequestChannel& channel, const Id& client, const server::ConnectionInfo& info);
  Result<void> answer_query(const wire::RequestView& request, const server::ConnectionInfo& sender,
                            wire::ReplyBuilder& reply);
  Result<void> answer_quota_query(const wire::RequestView& request, wire::ReplyBuilder& reply);

  // Fails with EXDEV if the link is meant for another replica, with EPERM if the sender is not the authenticated peer
  // or not another member of the set, and with EPROTONOSUPPORT if the kind of link is unknown.
  Result<void> check_opening(const LinkOpening& opening, const Id& authenticated) const;
  Result<void> serve_link(server::Authenticated& client);

  GatewayContext& context_;
  const server::Peer peer_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  unique_fd socket_ GUARDED_BY(mutex_);  // Only the thread in serve() moves the socket away.
  Phase phase_ GUARDED_BY(mutex_) = Phase::kHandshake;
  server::ConnectionInfo info_ GUARDED_BY(mutex_);
  // The boottime_ms() at which the secret of info_ was first found to be invalid, or 0 while the secret is valid.
  int64_t secret_ended_ms_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::replica
