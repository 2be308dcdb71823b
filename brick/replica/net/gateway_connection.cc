#include "brick/replica/net/gateway_connection.h"

#include <fcntl.h>
#include <sys/socket.h>

#include <algorithm>

#include "brick/base/clock.h"
#include "brick/replica/net/socket_link.h"
#include "brick/wire/echo.h"
#include "brick/wire/op_info.h"

namespace voldfs::replica {
namespace {

int64_t gateway_deadline(int64_t in_ms) { return monotonic_us() + in_ms * 1000; }

Result<void> set_reply_text(wire::ReplyBuilder& reply, std::string_view text) {
  if (text.size() > wire::kDataMax) return fail(EFBIG);
  const auto bytes = std::as_bytes(std::span(text));
  reply.data.assign(bytes.begin(), bytes.end());
  return {};
}

bool may_mount(const server::AccessPolicy& policy, const Id& client, server::ConnectionInfo info) {
  info.role = server::ConnectionInfo::Role::kMount;
  return !wire::caches_nothing(client) && policy.admit(info);
}

}  // namespace

void GatewayConnection::serve() {
  server::Handshake handshake(context_.directory, context_.access, socket(), peer_);
  if (auto client = handshake.run()) serve_authenticated(*client);
  else if (handshake.has_refused()) count_refusal();
  cut();
}

void GatewayConnection::serve_authenticated(server::Authenticated& client) {
  const wire::ConnectionKind kind = client.hello.kind;
  wire::ReplyBuilder reply;
  reply.header.map_version = context_.directory.map_version();
  Result<void> outcome;
  if (server::has_session(kind)) {
    wire::ViewBody view = context_.handlers.view();
    if (view.serves != 0 && hand_to_server(client)) return;
    view.serves = 0;
    reply.set_body(view);
    outcome = fail(wire::kNotPrimary);
  } else {
    wire::WelcomeBody welcome{};
    welcome.ordinal = context_.directory.identity().ordinal;
    reply.set_body(welcome);
    enter(kind == wire::ConnectionKind::kAsk ? Phase::kQueries : Phase::kLink, client.info);
  }
  server::RequestChannel channel(socket(), client.tls.get());
  if (!channel.answer(client.request, outcome, reply, gateway_deadline(server::kHandshakeMs)) || !outcome) return;
  if (kind == wire::ConnectionKind::kAsk) return answer_queries(channel, client.hello.client, client.info);
  if (const auto served = serve_link(client); !served) {
    server::log_refusal(peer_, client, served.error());
    count_refusal();
  }
}

bool GatewayConnection::hand_to_server(server::Authenticated& client) {
  const MutexLock keeps_server(context_.server_mutex);
  if (context_.server == nullptr) return false;
  MutexLock lock(mutex_);
  server::Incoming incoming{std::move(socket_), peer_, std::move(client)};
  lock.unlock();
  context_.server->take_connection(std::move(incoming));
  return true;
}

void GatewayConnection::count_refusal() {
  const MutexLock keeps_server(context_.server_mutex);
  if (context_.server != nullptr) context_.server->count_refused_connection();
}

void GatewayConnection::answer_queries(server::RequestChannel& channel, const Id& client,
                                       const server::ConnectionInfo& info) {
  std::optional<PrimarySearches::Entry> search;
  ReadService reads(context_.handlers.read, peer_, info);
  while (const auto request = channel.receive(wire::kDataMax, gateway_deadline(server::kFrameMs))) {
    const auto policy = context_.access.policy();
    if (!policy->keeps(info)) return;
    if (!policy->key_permits(info, *request)) {
      wire::ReplyBuilder refusal;
      if (!channel.answer(request->header, fail(EPERM), refusal, gateway_deadline(server::kSendMs))) return;
      continue;
    }
    if (request->op() == wire::Op::kViewGet && context_.handlers.searches != nullptr) {
      // A mount whose path to this replica drops large frames does not count, because this replica could not serve it.
      if (request->header.flags & wire::kRequestFlagLosesFrames) search.reset();
      else if (search) search->note_question();
      else search.emplace(*context_.handlers.searches, client, info.address, may_mount(*policy, client, info));
    }
    wire::ReplyBuilder reply;
    const auto outcome =
        request->op() == wire::Op::kRead ? reads.answer(*request, *policy, reply) : answer_query(*request, info, reply);
    reply.header.map_version = context_.directory.map_version();
    if (!channel.answer(request->header, outcome, reply, gateway_deadline(server::kSendMs))) return;
  }
}

Result<void> GatewayConnection::answer_query(const wire::RequestView& request, const server::ConnectionInfo& sender,
                                             wire::ReplyBuilder& reply) {
  using wire::Op;
  const Op op = request.op();
  if (op == Op::kQuota) return answer_quota_query(request, reply);
  const std::string_view text(reinterpret_cast<const char*>(request.data.data()), request.data.size());
  if (op == Op::kEcho) return wire::front_size(request.header) == 0 ? set_reply_text(reply, text) : fail(EPROTO);
  if (op == Op::kMountReport && context_.handlers.mount_reports != nullptr)
    return context_.handlers.mount_reports->take(text, boottime_ms());
  const bool changes = op == Op::kMapPut || op == Op::kReplicaCommand;
  if (!changes && op != Op::kMapGet && op != Op::kStatus && op != Op::kViewGet)
    return fail(wire::op_info(op) != nullptr ? EPERM : ENOSYS);
  if (wire::front_size(request.header) != 0 || (!changes && !request.data.empty())) return fail(EPROTO);
  // Any brick of the server may answer at the map port, so a command sent there could reach the wrong replica.
  if (op == Op::kReplicaCommand && (peer_.ask_only || !context_.access.policy()->may_command(sender)))
    return fail(EPERM);
  if (op == Op::kMapPut && !context_.access.policy()->may_put_map(sender, text)) return fail(EPERM);
  switch (op) {
    case Op::kMapGet: return set_reply_text(reply, context_.access.map_for_clients());
    case Op::kMapPut: return context_.directory.put_map(text).map([this] { context_.apply_map(); });
    case Op::kStatus: return set_reply_text(reply, context_.handlers.status());
    case Op::kReplicaCommand: return set_reply_text(reply, context_.handlers.command(text));
    default: reply.set_body(context_.handlers.view()); return {};
  }
}

// The query runs without server_mutex, because a hung disk must not keep the primary from resigning.
Result<void> GatewayConnection::answer_quota_query(const wire::RequestView& request, wire::ReplyBuilder& reply) {
  MutexLock lock(context_.server_mutex);
  server::BrickServer* const server = context_.server;
  if (server == nullptr) return fail(wire::kNotPrimary);
  const auto alive = server->keep_alive();
  lock.unlock();
  return server->answer_quota_query(request, reply).map([&] {
    reply.header.data_size = static_cast<uint32_t>(reply.data.size());
  });
}

Result<void> GatewayConnection::check_opening(const LinkOpening& opening, const Id& authenticated) const {
  const Id& self = context_.directory.identity().replica;
  if (!is_same_replica(opening.to, self)) return fail(EXDEV);
  const auto is_sender = [&](const ReplicaEntry& entry) { return is_same_replica(entry.id, authenticated); };
  const bool is_listed = std::ranges::any_of(context_.directory.replicas(), is_sender);
  if (!is_listed || opening.from != authenticated || is_same_replica(authenticated, self)) return fail(EPERM);
  if (opening.kind < LinkKind::kVotes || opening.kind > LinkKind::kRelay) return fail(EPROTONOSUPPORT);
  return {};
}

Result<void> GatewayConnection::serve_link(server::Authenticated& client) {
  // The link gets a duplicate, because cut() needs the original.
  unique_fd copy(::fcntl(socket(), F_DUPFD_CLOEXEC, 0));
  if (!copy) return fail_errno();
  const auto link = SocketLink::make(std::move(copy), client.hello.client, std::move(client.tls));
  if (!link) return fail(link.error());
  const auto opening = receive_opening(**link, server::kHandshakeMs);
  if (!opening) return fail(opening.error());
  const auto checked = check_opening(*opening, client.hello.client);
  LinkOpening answer{};
  answer.from = context_.directory.identity().replica;
  answer.to = opening->from;
  answer.features = opening->features & kLinkFeatures;
  answer.status = checked ? 0 : static_cast<uint32_t>(checked.error().code);
  answer.kind = opening->kind;
  if (auto sent = send_opening(**link, answer); !sent) return sent;
  (*link)->set_features(answer.features);
  if (checked) context_.handlers.link(opening->kind, **link);
  return checked;
}

void GatewayConnection::enter(Phase phase, const server::ConnectionInfo& info) {
  const MutexLock lock(mutex_);
  if (phase_ != Phase::kOver) phase_ = phase;
  info_ = info;
}

GatewayConnection::Phase GatewayConnection::phase() const {
  const MutexLock lock(mutex_);
  return phase_;
}

int GatewayConnection::socket() const {
  const MutexLock lock(mutex_);
  return socket_.get();
}

void GatewayConnection::cut() {
  const MutexLock lock(mutex_);
  phase_ = Phase::kOver;
  if (socket_) ::shutdown(socket_.get(), SHUT_RDWR);
}

void GatewayConnection::cut_unless_kept(const server::AccessPolicy& policy) {
  MutexLock lock(mutex_);
  if (phase_ != Phase::kLink) return;  // answer_queries() checks the policy for each query.
  if (policy.accepts_secret(info_)) secret_ended_ms_ = 0;
  else if (secret_ended_ms_ == 0) secret_ended_ms_ = boottime_ms();
  server::ConnectionInfo effective = info_;
  // Unlike a mount, a replica need not be told that its secret has become the previous one.
  if (secret_ended_ms_ == 0 || boottime_ms() - secret_ended_ms_ < context_.secret_grace_ms) {
    effective.secret = policy.secret_of_links();
    effective.has_previous_secret = false;
  }
  if (policy.keeps(effective)) return;
  lock.unlock();
  cut();
}

}  // namespace voldfs::replica
