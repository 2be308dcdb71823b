#pragma once

#include <memory>
#include <optional>
#include <string>

#include "brick/base/clock.h"
#include "brick/base/result.h"
#include "brick/server/state/access_control.h"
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
  int64_t accepted_us = monotonic_us();
};

// A client that has proved the secret, and that the access policy admits. It waits for the answer to its kAuth.
struct Authenticated {
  wire::HelloBody hello{};
  wire::RequestHeader request{};  // to be answered
  ConnectionInfo info;
  std::unique_ptr<wire::TlsSession> tls;  // null: in the clear
};

// A connection that is to be served.
struct Incoming {
  unique_fd socket;
  Peer peer;
  std::optional<Authenticated> client{};  // if a gateway has made the handshake
};

inline bool has_session(ConnectionKind kind) {
  return kind == ConnectionKind::kRequests || kind == ConnectionKind::kControl;
}

// Finds out who has connected: kHello, and then kAuth or the handshake of TLS. For the connection's thread.
class Handshake {
 public:
  Handshake(const store::BrickDirectory& directory, AccessControl& access, int socket, const Peer& peer)
      : directory_(directory), access_(access), socket_(socket), peer_(peer) {}

  // Takes kHandshakeMs at most. Nothing: the connection is to be closed; a client that is refused has been told why.
  std::optional<Authenticated> run();
  bool has_refused() const { return has_refused_; }

 private:
  using Step = Result<void> (Handshake::*)(const wire::RequestView& request, wire::ReplyBuilder& reply);

  bool take(wire::Op expected, Step step, wire::ReplyBuilder& reply);
  bool finish_tls();
  bool refuse(Error error);
  Result<void> hello(const wire::RequestView& request, wire::ReplyBuilder& reply);
  Result<void> check_client(const wire::HelloBody& hello) const;
  void choose_terms(const wire::HelloBody& hello);
  void use_named_key(const AccessPolicy& policy);
  Result<void> challenge(const wire::HelloBody& hello, wire::ReplyBuilder& reply);
  Result<void> auth(const wire::RequestView& request, wire::ReplyBuilder& reply);

  const store::BrickDirectory& directory_;
  AccessControl& access_;
  const int socket_;
  const Peer& peer_;
  int64_t deadline_us_ = 0;
  bool has_refused_ = false;
  wire::ProofParts parts_;
  Authenticated client_;
};

// At most one line a second in all, because whoever does not belong here can have it as often as they like.
void log_refusal(const Peer& peer, const Authenticated& client, Error error);

// Checks the structure of a kHello: reserved bytes, kind. EPROTO.
Result<void> check_hello(const wire::HelloBody& hello);

}  // namespace voldfs::server
