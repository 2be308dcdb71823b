#include "brick/server/net/handshake.h"

#include <spdlog/spdlog.h>

#include <cstring>

#include "brick/server/net/request_channel.h"
#include "brick/server/state/limits.h"
#include "brick/wire/access.h"
#include "brick/wire/barriers.h"
#include "brick/wire/echo.h"
#include "brick/wire/file_state.h"
#include "brick/wire/hints.h"
#include "brick/wire/op_info.h"
#include "brick/wire/view.h"

namespace voldfs::server {

namespace {

// Those that a connection from `peer` has. Writes to a descriptor would not reach the other replicas.
uint64_t features_of(const Peer& peer, bool is_replica) {
  return wire::kFeatureBarriers | wire::kFeatureEcho | wire::kFeatureFileState |
         wire::kFeatureMoves | wire::kFeatureDirectories | wire::kFeatureNameRecall | wire::kFeatureHints |
         (is_replica ? wire::kFeatureReplicas : 0) | (peer.trusted && !is_replica ? wire::kFeatureDescriptors : 0);
}

// Sets the version of the UUID, so that wire::caches_nothing() holds.
Id as_client_without_cache(Id client) {
  client.bytes[6] = static_cast<uint8_t>((client.bytes[6] & 0x0f) | 0x80);
  return client;
}

}  // namespace

Result<void> check_hello(const wire::HelloBody& hello) {
  if (hello.reserved[0] != 0 || hello.reserved[1] != 0 || hello.reserved[2] != 0) return fail(EPROTO);
  if (hello.kind < ConnectionKind::kRequests || hello.kind > ConnectionKind::kPeer) return fail(EPROTO);
  if (hello.version_min > hello.version_max) return fail(EPROTO);
  return {};
}

void log_refusal(const Peer& peer, const Authenticated& client, Error error) {
  static std::atomic<int64_t> last_ms{0};
  const int64_t now = boottime_ms();
  int64_t last = last_ms.load();
  if (now - last <= 1000 || !last_ms.compare_exchange_strong(last, now)) return;
  spdlog::warn("handshake_refused peer={} operation={} error={} volume={} client={}", peer.name,
               wire::op_name(static_cast<wire::Op>(client.request.op)), error.code, client.hello.volume.hex(),
               client.hello.client.hex());
}

std::optional<Authenticated> Handshake::run() {
  deadline_us_ = monotonic_us() + kHandshakeMs * 1000;
  wire::ReplyBuilder reply;
  reply.header.map_version = directory_.map_version();
  if (!take(wire::Op::kHello, &Handshake::hello, reply)) return std::nullopt;
  if (!RequestChannel(socket_, nullptr).answer(client_.request, {}, reply, deadline_us_)) return std::nullopt;
  if (!(client_.tls ? finish_tls() : take(wire::Op::kAuth, &Handshake::auth, reply))) return std::nullopt;
  const auto admitted = access_.policy()->admit(client_.info);
  if (admitted) return std::move(client_);
  refuse(admitted.error());
  return std::nullopt;
}

// Nobody gets a buffer for a payload before it is known who asks.
bool Handshake::take(wire::Op expected, Step step, wire::ReplyBuilder& reply) {
  RequestChannel channel(socket_, nullptr);
  const auto request = channel.receive(0, deadline_us_);
  if (!request && request.error().code == EPROTO) spdlog::warn("frame_refused peer={} session=0", peer_.name);
  if (!request) return false;
  client_.request = request->header;
  const Result<void> taken = request->op() == expected ? (this->*step)(*request, reply) : fail(EPROTO);
  return taken || refuse(taken.error());
}

// Takes the place of kAuth, because it proves the secret. Bytes that came in the clear behind kHello make it fail.
bool Handshake::finish_tls() {
  client_.request = {};
  client_.request.op = static_cast<uint16_t>(wire::Op::kAuth);
  SocketStream transport(socket_);
  const auto proved = TlsStream(transport, *client_.tls).shake_hands(deadline_us_);
  if (proved) return true;
  // A client asks all replicas at once, and hangs up on the others when it has found the primary.
  if (directory_.is_replica() && (proved.error().code == ECONNRESET || proved.error().code == EPIPE)) return false;
  has_refused_ = true;
  log_refusal(peer_, client_, proved.error());
  return false;
}

// With a status that the client knows. Returns false.
bool Handshake::refuse(Error error) {
  has_refused_ = true;
  log_refusal(peer_, client_, error);
  if (!client_.info.is_sealed && error.code == wire::kAddressRefused) error = Error(EACCES);
  if (!client_.info.is_sealed && error.code == wire::kTlsRequired) error = Error(EPROTONOSUPPORT);
  wire::ReplyBuilder reply;
  reply.header.map_version = directory_.map_version();
  RequestChannel channel(socket_, client_.tls.get());
  static_cast<void>(channel.answer(client_.request, fail(error), reply, deadline_us_));  // it is closed either way
  return false;
}

Result<void> Handshake::hello(const wire::RequestView& request, wire::ReplyBuilder& reply) {
  const auto hello = request.as<wire::HelloBody>();
  if (!hello) return fail(hello.error());
  if (auto checked = check_hello(*hello); !checked) return checked;
  client_.hello = *hello;
  if (auto checked = check_client(*hello); !checked) return checked;
  parts_ = {std::to_array(hello->nonce), wire::random_nonce(), hello->volume, hello->client,
            directory_.identity().brick};
  choose_terms(*hello);
  return challenge(*hello, reply);
}

Result<void> Handshake::check_client(const wire::HelloBody& hello) const {
  const bool asks = hello.kind == ConnectionKind::kAsk;
  if (hello.kind == ConnectionKind::kPeer && (!directory_.is_replica() || peer_.trusted)) return fail(EPROTO);
  // Who only asks may not know the volume's id yet.
  if (hello.volume != directory_.identity().volume && !(asks && hello.volume.is_none())) return fail(ENODEV);
  if (peer_.ask_only && !asks) return fail(EPERM);
  if (hello.version_min > wire::kVersion || hello.version_max < wire::kVersion) return fail(EPROTONOSUPPORT);
  // A failover relies on the short term of grants. An older client can still fetch the map, which tells it to update.
  const uint64_t required = (directory_.has_moves() ? wire::kFeatureMoves : 0) |
                            (directory_.is_replica() ? wire::kFeatureReplicas | wire::kFeatureNameRecall : 0);
  if (has_session(hello.kind) && (hello.features & required) != required) return fail(EPROTONOSUPPORT);
  if (hello.client.is_none() && !asks) return fail(EPROTO);
  return {};
}

// Which secret the connection is to prove, and whether it is encrypted.
void Handshake::choose_terms(const wire::HelloBody& hello) {
  const auto marked_with = [this](const Secret& secret) { return wire::is_marked(parts_.client_nonce, secret); };
  // voldmgmt uses a new secret as soon as it has written the keyring.
  if (peer_.trusted && hello.kind == ConnectionKind::kAsk && !marked_with(access_.policy()->keyring.current))
    access_.refresh_keyring();
  const auto policy = access_.policy();
  const Keyring& keyring = policy->keyring;
  const bool has_current = marked_with(keyring.current), has_key = marked_with(policy->servers_key);
  client_.info.is_sealed = has_current || has_key || marked_with(keyring.previous);
  // An older client does not tell its secret. One that is running can only have the previous one.
  client_.info.secret = has_current || keyring.previous.empty() ? keyring.current : keyring.previous;
  if (has_key) client_.info.secret = policy->servers_key;
  if (!client_.info.is_sealed) use_named_key(*policy);
  client_.info.has_previous_secret = policy->is_previous(client_.info.secret);
  client_.info.is_link = hello.kind == ConnectionKind::kPeer;
  if (hello.kind == ConnectionKind::kAsk) client_.info.role = ConnectionInfo::Role::kMonitor;
  else if (hello.kind == ConnectionKind::kPeer || (wire::caches_nothing(hello.client) && client_.info.key_number == 0))
    client_.info.role = ConnectionInfo::Role::kInternal;
  client_.info.release = static_cast<uint32_t>(hello.features >> wire::kHelloReleaseShift);
  client_.info.address = peer_.address;
  client_.info.same_host = peer_.same_host;
  client_.info.offers_tls = client_.info.is_sealed && (hello.features & wire::kFeatureTls) != 0;
  client_.info.is_encrypted = policy->encrypts(client_.info);
}

// Does nothing unless the nonce has the mark of a valid key.
void Handshake::use_named_key(const AccessPolicy& policy) {
  for (const auto& [number, secret] : policy.key_secrets) {
    if (!wire::is_marked(parts_.client_nonce, secret)) continue;
    client_.info.is_sealed = true;
    client_.info.secret = secret;
    client_.info.key_number = number;
    client_.info.is_snapshots_only = policy.keys.find(number)->right == KeyRight::kSnapshots;
    // Whatever id it has chosen, such a client gets no grants, and no restart, failover or mover waits for it.
    if (client_.info.is_snapshots_only) client_.hello.client = as_client_without_cache(client_.hello.client);
    return;
  }
}

Result<void> Handshake::challenge(const wire::HelloBody& hello, wire::ReplyBuilder& reply) {
  wire::ChallengeBody body{};
  body.brick = parts_.brick;
  std::memcpy(body.nonce, parts_.brick_nonce.data(), sizeof body.nonce);
  body.features = hello.features & features_of(peer_, directory_.is_replica());
  if (client_.info.is_encrypted) body.features |= wire::kFeatureTls;
  if (client_.info.is_sealed && client_.info.has_previous_secret) body.features |= wire::kFeaturePreviousSecret;
  body.version = wire::kVersion;
  const wire::Proof proof = client_.info.is_sealed ? wire::make_sealed_proof(client_.info.secret, hello, body)
                                                   : wire::make_proof(client_.info.secret, wire::Side::kBrick, parts_);
  std::memcpy(body.proof, proof.data(), proof.size());
  reply.set_body(body);
  if (!client_.info.is_encrypted) return {};

  auto tls = wire::TlsSession::start(wire::Side::kBrick, wire::make_tls_key(client_.info.secret, hello, body));
  if (!tls) return fail(tls.error());
  if (const auto begun = (*tls)->shake_hands(); !begun) return fail(begun.error());
  const auto flight = (*tls)->take_output();
  reply.data.assign(flight.begin(), flight.end());
  client_.tls = std::move(*tls);
  return {};
}

Result<void> Handshake::auth(const wire::RequestView& request, wire::ReplyBuilder& /*reply*/) {
  const auto auth = request.as<wire::AuthBody>();
  if (!auth) return fail(auth.error());
  wire::Proof given;
  std::memcpy(given.data(), auth->proof, given.size());
  if (!wire::same_proof(given, wire::make_proof(client_.info.secret, wire::Side::kClient, parts_))) {
    if (!peer_.trusted) return fail(EACCES);
    client_.info.secret.clear();
    client_.info.has_previous_secret = false;
  }
  return {};
}

}  // namespace voldfs::server
