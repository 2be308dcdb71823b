#pragma once

#include <cstdint>
#include <functional>

#include "brick/base/mutex.h"
#include "brick/replica/net/gateway.h"
#include "brick/replica/net/link_opening.h"
#include "brick/server/net/handshake.h"
#include "brick/server/net/request_channel.h"

namespace voldfs::replica {

// What the connections of a gateway share. Any thread.
struct GatewayContext {
  store::BrickDirectory& directory;
  server::AccessControl& access;
  const Gateway::Handlers handlers;
  const std::function<void()> apply_map;  // after a map was put
  const int64_t secret_grace_ms;
  Mutex<LockLevel::kGateway> server_mutex{};
  server::BrickServer* server GUARDED_BY(server_mutex) = nullptr;
};

// One connection of a gateway, until it ends or the server has taken it. serve() is for one thread, the rest for any.
class GatewayConnection {
 public:
  enum class Phase : uint8_t { kHandshake, kQueries, kLink, kOver };

  GatewayConnection(GatewayContext& context, server::Incoming incoming)
      : context_(context), peer_(std::move(incoming.peer)), socket_(std::move(incoming.socket)) {}

  void serve();

  Phase phase() const;
  void cut();
  // Cuts a link that the policy would not admit as it is.
  void cut_unless_kept(const server::AccessPolicy& policy);

 private:
  void serve_authenticated(server::Authenticated& client);
  bool hand_to_server(server::Authenticated& client);
  int socket() const;
  void count_refusal();
  void enter(Phase phase, const server::ConnectionInfo& info);
  void answer_queries(server::RequestChannel& channel, const Id& client, const server::ConnectionInfo& info);
  Result<void> answer_query(const wire::RequestView& request, const server::ConnectionInfo& sender,
                            wire::ReplyBuilder& reply);
  Result<void> answer_quota_query(const wire::RequestView& request, wire::ReplyBuilder& reply);
  Result<void> check_opening(const LinkOpening& opening, const Id& authenticated) const;
  Result<void> serve_link(server::Authenticated& client);

  GatewayContext& context_;
  const server::Peer peer_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  unique_fd socket_ GUARDED_BY(mutex_);  // only serve() gives it away
  Phase phase_ GUARDED_BY(mutex_) = Phase::kHandshake;
  server::ConnectionInfo info_ GUARDED_BY(mutex_);
  int64_t secret_ended_ms_ GUARDED_BY(mutex_) = 0;  // 0: the secret of info_ counts
};

}  // namespace voldfs::replica
