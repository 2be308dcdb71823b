#include "brick/server/net/session_join.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/server/state/limits.h"
#include "brick/wire/barriers.h"
#include "brick/wire/echo.h"

namespace voldfs::server {
namespace {

bool has_too_many_sessions(const Sessions& sessions, const ConnectionInfo& connection) {
  if (!connection.is_snapshots_only) return false;
  const auto count = std::ranges::count(sessions.all(), connection.key_number, &Session::key_number);
  return static_cast<size_t>(count) >= kSessionsOfSnapshotsKeyMax;
}

// A mount that is given a full key in place of the secret must keep its locks and its gathered writes.
bool is_switch_to_key(const Session& session, const ConnectionInfo& connection) {
  return session.key_number() == 0 && !session.is_internal() && connection.key_number != 0 &&
         !connection.is_snapshots_only;
}

}  // namespace

Result<std::shared_ptr<Session>> join_session(ServerState& server, const Peer& peer, const Authenticated& client,
                                              wire::WelcomeBody& welcome) {
  const wire::HelloBody& hello = client.hello;
  const bool recalls_names = (hello.features & wire::kFeatureNameRecall) != 0;
  std::shared_ptr<Session> session;
  if (hello.session != 0) {
    session = server.sessions.find(hello.session, hello.client);
    if (session && is_switch_to_key(*session, client.info)) session->file().set_key_number(client.info.key_number);
    // The ids of the session and the client cross the network in the clear, so they prove nothing.
    if (session && session->key_number() != client.info.key_number) session.reset();
    // A request connection joins what the control connection has made; alone it could not know what it lost.
    if (!session && hello.kind == ConnectionKind::kRequests) return fail(wire::kSessionGone);
    welcome.resumed = session ? 1 : 0;
  }
  if (!session) {
    if (has_too_many_sessions(server.sessions, client.info)) return fail(EUSERS);
    auto created = server.sessions.create(hello.client, client.info.key_number);
    if (!created) return fail(created.error());
    session = std::move(*created);
    if (server.holds_locks.load() && server.sessions.had_locks(hello.client)) session->file().note_locks();
    spdlog::info("session_started session={} client={} peer={}", session->id(), hello.client.hex(), peer.name);
  }
  const bool is_extra = hello.kind == ConnectionKind::kRequests && peer.is_extra;
  if (session->connections.load() >= (is_extra ? kConnectionsAlways : kConnectionsPerSessionMax)) return fail(EUSERS);
  session->touch();
  if (recalls_names) session->set_recalls_names();
  if (hello.features & wire::kFeatureMoves) session->set_follows_moves();
  if (hello.features & wire::kFeatureBarriers) session->set_handles_barriers();
  if (hello.features & wire::kFeatureEcho) session->set_knows_echo();
  if (hello.kind == ConnectionKind::kControl) {
    session->set_peer(peer.name, client.info);
    session->renew();
    // A client that comes back has dropped all but the names in its kernel. The brick may not know which those are.
    if (recalls_names && hello.session != 0 && !client.info.is_snapshots_only)
      server.leases.hold_all_names(session->id());
  }
  if (recalls_names) welcome.grants_ms = static_cast<uint16_t>(session->grants_ms());
  welcome.session = session->id();
  welcome.lease_ms = session->lease_ms();
  welcome.slots = static_cast<uint16_t>(session->slots());
  welcome.grace = server.store.in_grace() ? 1 : 0;
  return session;
}

}  // namespace voldfs::server
