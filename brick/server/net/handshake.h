#pragma once

#include <memory>
#include <string>

#include "brick/base/result.h"
#include "brick/server/state/server_state.h"
#include "brick/wire/proof.h"
#include "brick/wire/tls_session.h"

namespace voldfs::server {

using wire::ConnectionKind;

// Where a connection comes from.
struct Peer {
  std::string name;        // for logs
  std::string address;     // literal; empty: the unix socket
  bool trusted = false;    // the unix socket's, of uid 0: its proof is not looked at
  bool ask_only = false;   // came through the map port
  bool same_host = false;  // its CPUs are ours
  bool is_extra = false;   // came beyond connections_max: limits.h
};

// Handles the first two requests of a connection, kHello and kAuth, which tell who the client is. No I/O; for one lane.
class Handshake {
 public:
  Handshake(ServerState& server, Peer peer) : server_(server), peer_(std::move(peer)) {}

  // Takes the next request and fills the reply. Send that in any case; after an error, then close the connection.
  Result<void> take(const wire::RequestView& request, wire::ReplyBuilder& reply);

  // After a kHello that has agreed on TLS: the session, whose first flight is in the reply. Otherwise null.
  std::unique_ptr<wire::TlsSession> take_tls() { return std::move(tls_); }
  // Takes the place of kAuth when the TLS handshake has ended, which proves the secret. As take().
  Result<void> take_tls_outcome(Result<void> outcome, wire::ReplyBuilder& reply);

  const ConnectionInfo& info() const { return info_; }
  bool done() const { return done_; }
  ConnectionKind kind() const { return kind_; }
  const std::shared_ptr<Session>& session() const { return session_; }  // null: kAsk

 private:
  Result<void> hello(const wire::RequestView& request, wire::ReplyBuilder& reply);
  void choose_terms(const wire::HelloBody& hello);
  Result<void> challenge(const wire::HelloBody& hello, wire::ReplyBuilder& reply);
  Result<void> auth(const wire::RequestView& request, wire::ReplyBuilder& reply);
  Result<void> admit(wire::ReplyBuilder& reply);
  Result<void> join(wire::WelcomeBody& welcome);
  Result<void> conclude(wire::Op op, Result<void> result) const;

  ServerState& server_;
  const Peer peer_;
  bool greeted_ = false, done_ = false;
  bool follows_moves_ = false;
  bool recalls_names_ = false;  // wire::kFeatureNameRecall
  ConnectionKind kind_ = ConnectionKind::kAsk;
  uint64_t wanted_session_ = 0;
  wire::ProofParts parts_;
  ConnectionInfo info_;
  std::unique_ptr<wire::TlsSession> tls_;
  std::shared_ptr<Session> session_;
};

// Checks the structure of a kHello: reserved bytes, kind. EPROTO.
Result<void> check_hello(const wire::HelloBody& hello);

}  // namespace voldfs::server
