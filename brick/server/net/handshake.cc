#include "brick/server/net/handshake.h"

#include <spdlog/spdlog.h>

#include <cstring>

#include "brick/server/state/limits.h"
#include "brick/wire/access.h"

namespace voldfs::server {

namespace {

// Those that a connection from `peer` has.
uint64_t features_of(const Peer& peer) {
  return wire::kFeatureMoves | wire::kFeatureDirectories | wire::kFeatureNameRecall |
         (peer.trusted ? wire::kFeatureDescriptors : 0);
}

}  // namespace

Result<void> check_hello(const wire::HelloBody& hello) {
  if (hello.reserved[0] != 0 || hello.reserved[1] != 0 || hello.reserved[2] != 0) return fail(EPROTO);
  if (hello.kind < ConnectionKind::kRequests || hello.kind > ConnectionKind::kAsk) return fail(EPROTO);
  if (hello.version_min > hello.version_max) return fail(EPROTO);
  return {};
}

Result<void> Handshake::take(const wire::RequestView& request, wire::ReplyBuilder& reply) {
  Result<void> result = fail(EPROTO);
  if (request.op() == wire::Op::kHello && !greeted_) result = hello(request, reply);
  if (request.op() == wire::Op::kAuth && greeted_ && !done_ && !info_.is_encrypted) result = auth(request, reply);
  return conclude(request.op(), result);
}

Result<void> Handshake::take_tls_outcome(Result<void> outcome, wire::ReplyBuilder& reply) {
  return conclude(wire::Op::kAuth, outcome ? admit(reply) : outcome);
}

// Logs a refusal, and gives it a status that the client knows.
Result<void> Handshake::conclude(wire::Op op, Result<void> result) const {
  if (result) return result;
  // Whoever knocks without belonging here can have this line as often as they like: at most one a second in all.
  static std::atomic<int64_t> last_ms{0};
  const int64_t now = boottime_ms();
  int64_t last = last_ms.load();
  if (now - last > 1000 && last_ms.compare_exchange_strong(last, now)) {
    spdlog::warn("handshake_refused peer={} operation={} error={} volume={} client={}", peer_.name,
                 wire::op_name(op), result.error().code, parts_.volume.hex(), parts_.client.hex());
  }
  if (!info_.is_sealed && result.error().code == wire::kAddressRefused) return fail(EACCES);
  if (!info_.is_sealed && result.error().code == wire::kTlsRequired) return fail(EPROTONOSUPPORT);
  return result;
}

Result<void> Handshake::hello(const wire::RequestView& request, wire::ReplyBuilder& reply) {
  const auto hello = request.as<wire::HelloBody>();
  if (!hello) return fail(hello.error());
  if (auto checked = check_hello(*hello); !checked) return checked;
  const store::Identity& identity = server_.store.identity();
  parts_.volume = hello->volume;
  parts_.client = hello->client;
  parts_.brick = identity.brick;
  kind_ = hello->kind;
  wanted_session_ = hello->session;
  recalls_names_ = (hello->features & wire::kFeatureNameRecall) != 0;
  follows_moves_ = (hello->features & wire::kFeatureMoves) != 0;
  // Who only asks may not know the volume's id yet.
  const bool any_volume = kind_ == ConnectionKind::kAsk && hello->volume.is_none();
  if (hello->volume != identity.volume && !any_volume) return fail(ENODEV);
  if (peer_.ask_only && kind_ != ConnectionKind::kAsk) return fail(EPERM);
  if (hello->version_min > wire::kVersion || hello->version_max < wire::kVersion) return fail(EPROTONOSUPPORT);
  // It can still fetch the map, which tells it to update.
  if (server_.store.has_moves() && !follows_moves_ && kind_ != ConnectionKind::kAsk) return fail(EPROTONOSUPPORT);
  if (hello->client.is_none() && kind_ != ConnectionKind::kAsk) return fail(EPROTO);

  std::memcpy(parts_.client_nonce.data(), hello->nonce, sizeof hello->nonce);
  parts_.brick_nonce = wire::random_nonce();
  choose_terms(*hello);
  greeted_ = true;
  return challenge(*hello, reply);
}

// Which secret the connection is to prove, and whether it is encrypted.
void Handshake::choose_terms(const wire::HelloBody& hello) {
  const auto marked_with = [this](const Secret& secret) { return wire::is_marked(parts_.client_nonce, secret); };
  // voldmgmt uses a new secret as soon as it has written the keyring.
  if (peer_.trusted && kind_ == ConnectionKind::kAsk && !marked_with(server_.access.policy()->keyring.current))
    server_.access.refresh_keyring();
  const auto policy = server_.access.policy();
  const Keyring& keyring = policy->keyring;
  const bool has_current = marked_with(keyring.current);
  info_.is_sealed = has_current || marked_with(keyring.previous);
  // An older client does not tell its secret. One that is running can only have the previous one.
  info_.secret = has_current || keyring.previous.empty() ? keyring.current : keyring.previous;
  info_.has_previous_secret = info_.secret != keyring.current;
  if (kind_ == ConnectionKind::kAsk) info_.role = ConnectionInfo::Role::kMonitor;
  else if (wire::caches_nothing(hello.client)) info_.role = ConnectionInfo::Role::kInternal;
  info_.address = peer_.address;
  info_.same_host = peer_.same_host;
  info_.offers_tls = info_.is_sealed && (hello.features & wire::kFeatureTls) != 0;
  info_.is_encrypted = policy->encrypts(info_);
}

Result<void> Handshake::challenge(const wire::HelloBody& hello, wire::ReplyBuilder& reply) {
  wire::ChallengeBody body{};
  body.brick = parts_.brick;
  std::memcpy(body.nonce, parts_.brick_nonce.data(), sizeof body.nonce);
  body.features = hello.features & features_of(peer_);
  if (info_.is_encrypted) body.features |= wire::kFeatureTls;
  if (info_.is_sealed && info_.has_previous_secret) body.features |= wire::kFeaturePreviousSecret;
  body.version = wire::kVersion;
  const wire::Proof proof = info_.is_sealed ? wire::make_sealed_proof(info_.secret, hello, body)
                                            : wire::make_proof(info_.secret, wire::Side::kBrick, parts_);
  std::memcpy(body.proof, proof.data(), proof.size());
  reply.set_body(body);
  if (!info_.is_encrypted) return {};

  auto tls = wire::TlsSession::start(wire::Side::kBrick, wire::make_tls_key(info_.secret, hello, body));
  if (!tls) return fail(tls.error());
  if (const auto begun = (*tls)->shake_hands(); !begun) return fail(begun.error());
  const auto flight = (*tls)->take_output();
  reply.data.assign(flight.begin(), flight.end());
  tls_ = std::move(*tls);
  return {};
}

Result<void> Handshake::auth(const wire::RequestView& request, wire::ReplyBuilder& reply) {
  const auto auth = request.as<wire::AuthBody>();
  if (!auth) return fail(auth.error());
  wire::Proof given;
  std::memcpy(given.data(), auth->proof, given.size());
  if (!wire::same_proof(given, wire::make_proof(info_.secret, wire::Side::kClient, parts_))) {
    if (!peer_.trusted) return fail(EACCES);
    info_.secret.clear();
    info_.has_previous_secret = false;
  }
  return admit(reply);
}

Result<void> Handshake::admit(wire::ReplyBuilder& reply) {
  if (auto admitted = server_.access.policy()->admit(info_); !admitted) return admitted;
  wire::WelcomeBody welcome{};
  welcome.incarnation = server_.incarnation;
  welcome.ordinal = server_.store.identity().ordinal;
  if (kind_ != ConnectionKind::kAsk) {
    if (auto joined = join(welcome); !joined) return joined;
  }
  reply.set_body(welcome);
  done_ = true;
  return {};
}

Result<void> Handshake::join(wire::WelcomeBody& welcome) {
  if (wanted_session_ != 0) {
    session_ = server_.sessions.find(wanted_session_, parts_.client);
    // A request connection joins what the control connection has made; alone it could not know what it lost.
    if (!session_ && kind_ == ConnectionKind::kRequests) return fail(wire::kSessionGone);
    welcome.resumed = session_ ? 1 : 0;
  }
  if (!session_) {
    auto created = server_.sessions.create(parts_.client);
    if (!created) return fail(created.error());
    session_ = std::move(*created);
    if (server_.store.in_grace() && server_.sessions.had_locks(parts_.client)) session_->file().note_locks();
    spdlog::info("session_started session={} client={} peer={}", session_->id(), parts_.client.hex(), peer_.name);
  }
  const bool is_extra = kind_ == ConnectionKind::kRequests && peer_.is_extra;
  if (session_->connections.load() >= (is_extra ? kConnectionsAlways : kConnectionsPerSessionMax)) return fail(EUSERS);
  session_->touch();
  if (recalls_names_) session_->set_recalls_names();
  if (follows_moves_) session_->set_follows_moves();
  if (kind_ == ConnectionKind::kControl) {
    session_->set_peer(peer_.name, info_);
    session_->renew();
    // A client that comes back has dropped all but the names in its kernel. The brick may not know which those are.
    if (recalls_names_ && wanted_session_ != 0) server_.leases.hold_all_names(session_->id());
  }
  if (recalls_names_) welcome.grants_ms = static_cast<uint16_t>(session_->grants_ms());
  welcome.session = session_->id();
  welcome.lease_ms = session_->lease_ms();
  welcome.slots = static_cast<uint16_t>(session_->slots());
  welcome.grace = server_.store.in_grace() ? 1 : 0;
  return {};
}

}  // namespace voldfs::server
