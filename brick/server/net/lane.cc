#include "brick/server/net/lane.h"

#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstring>
#include <optional>

#include "brick/base/clock.h"
#include "brick/server/net/control_lane.h"
#include "brick/server/net/request_channel.h"
#include "brick/server/net/session_join.h"
#include "brick/server/ops/dispatch.h"
#include "brick/server/state/limits.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/past/keeping_disk.h"
#include "brick/store/tables/damage_watch.h"

namespace voldfs::server {

namespace {

bool may_change(const Operation* operation) {
  return operation != nullptr && (operation->recalls() || operation->once() || operation->op == wire::Op::kBatch);
}

// No other request can carry one of these.
bool is_authorized(const AccessControl& access, const ConnectionInfo& sender, const wire::RequestView& request,
                   wire::ReplyBuilder& refusal) {
  if (sender.has_limited_key() && !access.policy()->key_permits(sender, request)) return false;
  if (sender.is_snapshots_only) return true;
  if (request.op() == wire::Op::kMapPut)
    return access.policy()->may_put_map(sender,
                                        {reinterpret_cast<const char*>(request.data.data()), request.data.size()});
  if (request.op() == wire::Op::kMover) return access.policy()->may_move(sender);
  if (request.op() != wire::Op::kSnapshotControl || access.policy()->is_server(sender)) return true;
  refusal.name2 = "Only a server may take, delete or restore snapshots. Run voldctl on a server of the cluster.";
  refusal.header.name2_size = static_cast<uint16_t>(refusal.name2.size());
  return false;
}

int64_t deadline_in(int64_t milliseconds) { return monotonic_us() + milliseconds * 1000; }

// Without a restart or a failover to explain it, this line shows that a connection has timed out or was cut.
void log_resend(ServerState& server, const wire::RequestHeader& request, const Peer& peer) {
  const int64_t now_ms = boottime_ms();
  int64_t next_ms = server.next_resend_log_ms.load();
  if (now_ms >= next_ms && server.next_resend_log_ms.compare_exchange_strong(next_ms, now_ms + kResendLogMs))
    spdlog::info("request_resent op={} session={} peer={}", wire::op_name(static_cast<wire::Op>(request.op)),
                 request.session, peer.name);
}

bool await_commit(const ServerState& server, Session* session) {
  return session != nullptr && session->to_reclaim() ? server.await_commit_for(*session) : server.await_commit();
}

}  // namespace

Lane::~Lane() {
  if (started_) ::pthread_join(thread_, nullptr);
}

Result<void> Lane::start() {
  pthread_attr_t attributes;
  ::pthread_attr_init(&attributes);
  ::pthread_attr_setstacksize(&attributes, kLaneStack);
  const int error = ::pthread_create(&thread_, &attributes, thread_main, this);
  ::pthread_attr_destroy(&attributes);
  if (error != 0) return fail(error);
  started_ = true;
  return {};
}

void Lane::cut() { ::shutdown(socket_.get(), SHUT_RDWR); }

void Lane::stop_receiving() { ::shutdown(socket_.get(), SHUT_RD); }

void* Lane::thread_main(void* lane) {
  ::pthread_setname_np(::pthread_self(), "lane");
  static_cast<Lane*>(lane)->serve();
  return nullptr;
}

void Lane::serve() {
  const store::DiskScope scope(&server_.disk);
  if (!client_) authenticate();
  const bool is_counted = client_ && client_->info.is_snapshots_only;
  const bool has_room = !is_counted || ++server_.snapshot_reader_connections <= kSnapshotReaderConnectionsMax;
  if (client_ && welcome(*client_, has_room)) serve_admitted(*client_);
  if (is_counted) --server_.snapshot_reader_connections;
  tls_.reset();
  payloads_.clear();
  if (session_) session_->connections.fetch_sub(1);
  session_.reset();
  // The peer learns of the end now; the descriptor itself goes with the lane.
  ::shutdown(socket_.get(), SHUT_RDWR);
  finished_.store(true, std::memory_order_release);
}

void Lane::authenticate() {
  Handshake handshake(server_.store.directory(), server_.access, socket_.get(), peer_);
  client_ = handshake.run();
  if (handshake.has_refused()) server_.metrics.connections_refused.fetch_add(1);
}

// Answers kAuth. False: the connection ends.
bool Lane::welcome(const Authenticated& client, bool has_room) {
  wire::WelcomeBody body{};
  body.incarnation = server_.incarnation;
  body.ordinal = server_.store.identity().ordinal;
  Result<std::shared_ptr<Session>> joined = fail(EUSERS);
  if (has_room) joined = has_session(client.hello.kind) ? join_session(server_, peer_, client, body) : nullptr;
  const std::shared_ptr<Session> session = joined.value_or(nullptr);
  wire::ReplyBuilder reply;
  if (joined) {
    reply.set_body(body);
  } else {
    log_refusal(peer_, client, joined.error());
    server_.metrics.connections_refused.fetch_add(1);
  }
  if (session) connection_ = session->number_connection();
  // Before the client hears that it is let in: what it is granted from then on must not be forgotten again.
  if (session && client.hello.kind == ConnectionKind::kControl) {
    control_token_ = session->notifications().attach(peer_.accepted_us);
    if (control_token_ == 0) return false;
    server_.leases.forget(session->id());  // a client drops everything before it connects for control
  }
  complete_header(server_, {}, 0, reply);
  if (!await_commit(server_, session.get())) return false;
  const Result<void> outcome = joined ? Result<void>() : fail(joined.error());
  RequestChannel channel(socket_.get(), client.tls.get());
  if (!channel.answer(client.request, outcome, reply, deadline_in(kHandshakeMs)) || !outcome) return false;
  session_ = session;
  return true;
}

void Lane::serve_admitted(Authenticated& client) {
  info_ = client.info;
  key_number_.store(info_.key_number);
  tls_ = std::move(client.tls);
  if (session_) {
    session_->connections.fetch_add(1);
    session_id_.store(session_->id());
  }
  let_in_.store(true);
  if (client.hello.kind == ConnectionKind::kControl)
    return serve_control(server_, session_, socket_.get(), tls_.get(), control_token_);
  const std::unique_ptr<Stream> transport = streams_.make(socket_.get());
  if (!tls_) return serve_requests(*transport);
  TlsStream encrypted(*transport, *tls_);
  serve_requests(encrypted);
}

bool Lane::is_still_admitted() {
  const uint64_t generation = server_.access.generation();
  if (generation == admitted_generation_.load(std::memory_order_relaxed)) return true;
  if (!server_.access.policy()->keeps(info_)) return false;
  admitted_generation_.store(generation, std::memory_order_relaxed);
  return true;
}

void Lane::serve_requests(Stream& stream) {
  wire::ReplyBuilder reply;  // outlives the sending of what it holds
  RequestTimers::Timer timer(server_.metrics.requests);
  for (;;) {
    silent_since_us_.store(monotonic_us(), std::memory_order_relaxed);
    const Received header = receive_header(stream, 0);
    if (header == Received::kClosed) return;
    silent_since_us_.store(INT64_MAX, std::memory_order_relaxed);
    const int64_t deadline = deadline_in(kFrameMs);
    if (header != Received::kRequest || receive_front(stream, deadline) != Received::kRequest) break;
    const auto* operation = find_operation(request_.op());
    if (peer_.same_host) cpu_.follow(is_one_of_many_transfers() ? 0 : header_.cpu);
    if (!borrow_payloads(operation)) break;
    if (header_.data_size != 0 && !receive_data(stream, data_)) break;
    if (!is_still_admitted()) return;  // the client's next handshake tells it the new terms, or the reason
    if (header_.flags & wire::kRequestFlagResend) log_resend(server_, header_, peer_);
    if (server_.set && header_.data_size != 0) server_.set->count_upload(peer_.address, header_.data_size);
    const int64_t begin_us = monotonic_us();
    const bool is_of_mount = session_ && !wire::caches_nothing(session_->client());
    if (is_of_mount) timer.start(begin_us);
    if (is_of_mount) server_.scrub_mailbox.note_mount(begin_us);
    if (!server_.is_serving() && !server_.await_commit()) return;
    std::optional<Pacer::Request> paced;
    if (is_of_mount) paced.emplace(server_.store.directory().pacer());

    reply.header = {};
    reply.name.clear();
    reply.name2.clear();
    reply.data.clear();
    reply.descriptor.reset();
    bool is_last = false;
    if (!is_authorized(server_.access, info_, request_, reply)) {
      is_last = request_.op() == wire::Op::kMover;  // it may have connected before there was a key
      complete_header(server_, request_, is_last ? ESTALE : EPERM, reply);
    } else {
      const store::DamageWatch::Request watched(may_change(operation));
      if (!dispatch(server_, session_, operation, request_, connection_, data_room_, payloads_, reply)) return;
    }
    give_back_payloads(reply);
    if (!await_commit(server_, session_.get()) || server_.killed.load(std::memory_order_relaxed)) return;
    timer.stop();
    paced.reset();
    if (server_.set && !peer_.address.empty()) server_.set->count_transfer(header_.data_size + reply.header.data_size);
    count_request(server_.metrics, session_.get(), request_, reply, monotonic_us() - begin_us);
    drop_request();
    send_deadline_us_ = peer_.trusted ? deadline_in(kSendMs) : 0;  // of others TCP sees to it (listener.cc)
    stream.begin_send(gather(reply), std::move(reply.descriptor));
    if (payloads_.empty() && received_ == 0 && !is_last) {
      // The next request's beginning is awaited by the same system call that sends this reply.
      stream.begin_receive(input_);
      continue;
    }
    const bool sent = stream.finish_send(send_deadline_us_).has_value();
    payloads_.clear();
    if (!sent || is_last) return;
  }
  server_.metrics.protocol_errors.fetch_add(1);
}

// Finishes a receive. 0: the connection is closed or broken.
size_t Lane::await_bytes(Stream& stream, int64_t deadline_us) {
  const auto more = stream.finish_receive(deadline_us, send_deadline_us_);
  if (!more && more.error().code == EBADMSG)
    spdlog::warn("tls_record_refused peer={} session={}", peer_.name, session_id());
  return more.value_or(0);
}

// Receives until input_ holds `wanted` bytes. False: closed or broken.
bool Lane::fill(Stream& stream, size_t wanted, int64_t deadline_us) {
  while (received_ < wanted) {
    if (!stream.receiving()) stream.begin_receive(std::span(input_).subspan(received_));
    const size_t more = await_bytes(stream, deadline_us);
    if (more == 0) return false;
    received_ += more;
  }
  return true;
}

Lane::Received Lane::receive_header(Stream& stream, int64_t deadline_us) {
  // Silence between requests is a client's right; a request that has begun has to end.
  if (!fill(stream, 1, deadline_us)) return tls_ && tls_->is_inside_record() ? Received::kBroken : Received::kClosed;
  if (!fill(stream, sizeof header_, deadline_us != 0 ? deadline_us : deadline_in(kFrameMs))) return Received::kBroken;
  std::memcpy(&header_, input_.data(), sizeof header_);
  if (!wire::check_header(header_)) {
    spdlog::warn("frame_refused peer={} session={}", peer_.name, session_id());
    return Received::kBroken;
  }
  return Received::kRequest;
}

Lane::Received Lane::receive_front(Stream& stream, int64_t deadline_us) {
  if (!fill(stream, sizeof header_ + wire::front_size(header_), deadline_us)) return Received::kBroken;
  request_ = wire::view_request(header_, input_.data() + sizeof header_);
  // A descriptor goes to root on this host alone; an open that is reclaimed has one already.
  if ((!peer_.trusted || server_.set != nullptr) && !(header_.flags & wire::kRequestFlagReclaim))
    request_.header.flags &= static_cast<uint16_t>(~wire::kRequestFlagTakesDescriptor);
  return Received::kRequest;
}

// The payload: what came along with the front is copied, the rest is received in place. Over a slow line it takes as
// long as it takes, if only it goes on.
bool Lane::receive_data(Stream& stream, std::span<std::byte> into) {
  const size_t front = sizeof header_ + wire::front_size(header_);
  size_t have = std::min(received_ - front, into.size());
  std::memcpy(into.data(), input_.data() + front, have);
  while (have < into.size()) {
    stream.begin_receive(into.subspan(have));
    const size_t more = await_bytes(stream, deadline_in(kFrameMs));
    if (more == 0) return false;
    have += more;
  }
  request_.data = into;
  return true;
}

// Takes the request off the input; what is behind it belongs to the next one.
void Lane::drop_request() {
  const size_t whole = sizeof header_ + wire::front_size(header_) + header_.data_size;
  const size_t used = std::min(received_, whole);
  std::memmove(input_.data(), input_.data() + used, received_ - used);
  received_ -= used;
}

// Bytes of payload that the request brings or asks for.
size_t Lane::transfer_size() const {
  if (request_.op() != wire::Op::kRead) return header_.data_size;
  const auto body = request_.as<wire::IoBody>();
  return body ? body->size : 0;
}

// Then a CPU for either side is better. The kernel reads ahead; but it sends an application's writes one by one, and
// each is copied fastest by the CPU that has it in its cache.
bool Lane::is_one_of_many_transfers() const {
  return transfer_size() >= kSpreadTransfer && (request_.op() == wire::Op::kRead || server_.payloads.borrowed() != 0);
}

bool Lane::borrow_payloads(const Operation* operation) {
  data_ = data_room_ = {};
  const bool takes = header_.data_size != 0;
  const bool may_take =
      operation != nullptr && (operation->has(wire::kHasData) || header_.flags & wire::kRequestFlagBringsDirectories);
  if (takes && !may_take) return false;  // we would not know where to put it
  const bool gives = operation != nullptr && operation->has(wire::kHasReplyData);
  if (!takes && !gives) return true;
  if (!takes && request_.op() == wire::Op::kRead && transfer_size() <= small_data_.size()) {
    data_room_ = small_data_;
    return true;
  }
  PayloadPool& pool = info_.is_snapshots_only ? server_.snapshot_reader_payloads : server_.payloads;
  payloads_ = pool.borrow(size_t{takes} + size_t{gives});
  if (takes) data_ = payloads_.front().bytes().first(header_.data_size);
  if (gives) data_room_ = payloads_.back().bytes();
  return true;
}

// Before the reply leaves, where it can do without them: then it leaves by the call that awaits the next request.
void Lane::give_back_payloads(wire::ReplyBuilder& reply) {
  if (payloads_.empty()) return;
  if (reply.data.empty()) {
    const size_t size = reply.header.data_size;
    if (size > small_data_.size()) return;
    std::ranges::copy(reply.data_room.first(size), small_data_.begin());
    reply.data_room = small_data_;
  }
  data_ = data_room_ = {};
  payloads_.clear();
}

}  // namespace voldfs::server
