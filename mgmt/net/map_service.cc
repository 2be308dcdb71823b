#include "mgmt/net/map_service.h"

#include <sys/socket.h>

#include <algorithm>
#include <atomic>
#include <ctime>
#include <list>
#include <thread>

#include "brick/base/background_thread.h"
#include "brick/base/config/secret_text.h"
#include "brick/client/background_thread.h"
#include "brick/server/net/listener.h"
#include "brick/server/net/request_channel.h"
#include "brick/wire/access.h"
#include "brick/wire/quota.h"

namespace voldfs::mgmt {
namespace {

constexpr int64_t kMapQuestionMs = 5'000;  // for all of a connection, but for a commit
constexpr size_t kMapQuestionsMax = 128;   // at a time; a further one closes the oldest

// One connection, from its kHello to the answer. The connection's thread.
class MapQuestion {
 public:
  MapQuestion(int socket, std::string client) : socket_(socket), client_(std::move(client)) {}

  Result<void> answer(const MapService::State& state, const MapService::LimitClaim& limit_claim) {
    return greet(state).and_then([this] { return welcome(); }).and_then([&] { return serve(limit_claim); });
  }

 private:
  Result<void> greet(const MapService::State& state) {
    server::RequestChannel channel(socket_, nullptr);
    const auto request = channel.receive(0, deadline_us_);
    if (!request || request->op() != wire::Op::kHello) return fail(EPROTO);
    const auto hello = request->as<wire::HelloBody>();
    if (!hello || !server::check_hello(*hello)) return fail(EPROTO);
    wire::ReplyBuilder reply;
    const auto outcome =
        find_secret(*hello, *state()).and_then([&](const Secret& secret) { return challenge(*hello, secret, reply); });
    const auto sent = channel.answer(request->header, outcome, reply, deadline_us_);
    return sent ? outcome : sent;
  }

  // Sets volume_. The mark of the nonce only selects the secret; TLS proves it.
  Result<Secret> find_secret(const wire::HelloBody& hello, const ClusterState& state) {
    if (hello.kind != wire::ConnectionKind::kAsk) return fail(EPERM);
    if (hello.version_min > wire::kVersion || hello.version_max < wire::kVersion ||
        (hello.features & wire::kFeatureTls) == 0)
      return fail(EPROTONOSUPPORT);
    for (const auto& [name, volume] : state.volumes) {
      std::vector<std::string_view> valid{volume->secret};
      if (::time(nullptr) < volume->previous.until) valid.emplace_back(volume->previous.secret);
      for (const std::string_view digits : valid) {
        Secret secret = parse_secret_text(digits, "").value_or(Secret());
        if (!wire::is_marked(std::to_array(hello.nonce), secret)) continue;
        volume_ = volume;
        return secret;
      }
    }
    return find_named_key(hello, state);
  }

  // Sets volume_ and is_snapshots_only_.
  Result<Secret> find_named_key(const wire::HelloBody& hello, const ClusterState& state) {
    for (const auto& [name, volume] : state.volumes) {
      if (volume->map.keys.valid.empty()) continue;
      const Secret servers_key = parse_secret_text(volume->servers_key, "").value_or(Secret());
      for (const NamedKey& key : volume->map.keys.valid) {
        Secret secret = key.secret(servers_key);
        if (!wire::is_marked(std::to_array(hello.nonce), secret)) continue;
        volume_ = volume;
        is_snapshots_only_ = key.right == KeyRight::kSnapshots;
        return secret;
      }
    }
    return fail(EACCES);
  }

  Result<void> challenge(const wire::HelloBody& hello, const Secret& secret, wire::ReplyBuilder& reply) {
    wire::ChallengeBody body{};
    std::ranges::copy(wire::random_nonce(), body.nonce);
    body.features = wire::kFeatureTls;
    body.version = wire::kVersion;
    std::ranges::copy(wire::make_sealed_proof(secret, hello, body), body.proof);
    auto tls = wire::TlsSession::start(wire::Side::kBrick, wire::make_tls_key(secret, hello, body));
    if (!tls) return fail(tls.error());
    tls_ = std::move(*tls);
    if (const auto begun = tls_->shake_hands(); !begun) return fail(begun.error());
    const auto flight = tls_->take_output();
    reply.set_body(body);
    reply.data.assign(flight.begin(), flight.end());
    return {};
  }

  Result<void> welcome() {
    server::SocketStream transport(socket_);
    if (auto proved = server::TlsStream(transport, *tls_).shake_hands(deadline_us_); !proved) return proved;
    wire::RequestHeader auth{};
    auth.op = static_cast<uint16_t>(wire::Op::kAuth);
    wire::ReplyBuilder reply;
    reply.set_body(wire::WelcomeBody{});
    return server::RequestChannel(socket_, tls_.get()).answer(auth, {}, reply, deadline_us_);
  }

  Result<void> serve(const MapService::LimitClaim& limit_claim) {
    server::RequestChannel channel(socket_, tls_.get());
    const auto request = channel.receive(sizeof(uint64_t), deadline_us_);
    if (!request) return fail(request.error());
    wire::ReplyBuilder reply;
    const auto tell = [&](uint64_t map_version, std::string_view text) {
      const auto bytes = std::as_bytes(std::span(text));
      reply.header.map_version = map_version;
      reply.data.assign(bytes.begin(), bytes.end());
      return channel.answer(request->header, {}, reply, deadline_us_);
    };
    if (request->op() == wire::Op::kMapGet) return tell(volume_->map.version, volume_->map.to_json());
    const auto limit = claim_limit_in(*request);
    if (!limit) return channel.answer(request->header, fail(limit.error()), reply, deadline_us_);
    const auto version = limit_claim(*volume_, *limit);
    deadline_us_ = monotonic_us() + kMapQuestionMs * 1000;
    return version ? tell(*version, "") : tell(0, version.error());
  }

  Result<MapService::ClaimLimit> claim_limit_in(const wire::RequestView& request) const {
    if (is_snapshots_only_) return fail(EPERM);
    const auto body = request.as<wire::QuotaBody>();
    if (request.op() != wire::Op::kQuota || !body || body->query != wire::QuotaQuery::kLimitClaim) return fail(EPERM);
    const auto bytes = wire::parse_array<uint64_t>(request.data);
    if (!bytes || bytes->size() != 1) return fail(EPROTO);
    return MapService::ClaimLimit{client_, std::string(request.name), bytes->front()};
  }

  const int socket_;
  const std::string client_;
  int64_t deadline_us_ = monotonic_us() + kMapQuestionMs * 1000;
  VolumePtr volume_;
  bool is_snapshots_only_ = false;
  std::unique_ptr<wire::TlsSession> tls_;
};

}  // namespace

struct MapService::Impl {
  struct Served {
    ~Served() { ::shutdown(socket.get(), SHUT_RDWR); }  // which ends the thread

    unique_fd socket;
    std::atomic<bool> is_finished = false;
    std::jthread thread;
  };

  void run() {
    const std::stop_token stop = accepting.stop_token();
    const std::stop_callback wake(stop, [this] { listener.wake(); });
    while (!stop.stop_requested()) {
      listener.accept([this](server::Incoming incoming) { admit(std::move(incoming)); });
      served.remove_if([](const Served& each) { return each.is_finished.load(); });
    }
  }

  void admit(server::Incoming incoming) {
    if (served.size() >= kMapQuestionsMax) served.pop_front();
    Served& next = served.emplace_back();
    next.socket = std::move(incoming.socket);
    next.thread = client::start_background_thread([this, &next, client = incoming.peer.address] {
      static_cast<void>(MapQuestion(next.socket.get(), client).answer(state, limit_claim));  // the client reports it
      next.is_finished = true;
      listener.wake();
    });
    if (!next.thread.joinable()) served.pop_back();
  }

  State state;
  LimitClaim limit_claim;
  server::Listener listener;
  std::list<Served> served;  // the accepting thread's; the oldest first
  BackgroundThread accepting;
};

Explained<std::unique_ptr<MapService>> MapService::start(const std::string& address, uint16_t port, bool all_addresses,
                                                         State state, LimitClaim limit_claim) {
  auto impl = std::make_unique<Impl>();
  impl->state = std::move(state);
  impl->limit_claim = std::move(limit_claim);
  if (const auto listening = impl->listener.listen_tcp(address, port, /*map_port=*/true); !listening)
    return explain(listening.error());
  if (all_addresses) impl->listener.listen_on_all_addresses();
  impl->accepting.start("map_service", [&impl = *impl] { impl.run(); });
  return std::unique_ptr<MapService>(new MapService(std::move(impl)));
}

MapService::MapService(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
MapService::~MapService() = default;

}  // namespace voldfs::mgmt
