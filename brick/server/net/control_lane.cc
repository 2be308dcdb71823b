#include "brick/server/net/control_lane.h"

#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <sys/time.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "brick/base/descriptors.h"
#include "brick/server/ops/dispatch.h"
#include "brick/server/state/limits.h"
#include "brick/wire/echo.h"
#include "brick/wire/frame.h"

namespace voldfs::server {

namespace {

// Does not wait; 0: nothing is there. ECONNRESET: the peer has closed.
Result<size_t> receive_ready(int socket, std::span<std::byte> into) {
  const ssize_t more = ::recv(socket, into.data(), into.size(), MSG_DONTWAIT);
  if (more < 0 && (errno == EAGAIN || errno == EINTR)) return 0;
  if (more <= 0) return more == 0 ? fail(ECONNRESET) : fail_errno();
  return static_cast<size_t>(more);
}

bool tells_of_lock(const std::string& frame) {
  wire::ReplyHeader header;
  std::memcpy(&header, frame.data(), sizeof header);
  return header.op == static_cast<uint16_t>(wire::Op::kNotifyLock);
}

class ControlLane {
 public:
  ControlLane(ServerState& server, const std::shared_ptr<Session>& session, int socket, wire::TlsSession* tls,
              uint64_t token)
      : server_(server), session_(session), socket_(socket), tls_(tls), token_(token) {}

  void serve() {
    const timeval timeout{kSendMs / 1000, 0};
    ::setsockopt(socket_, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    while (!session_->ended() && session_->notifications().attached(token_) && !server_.killed.load()) {
      pollfd ready[2] = {{socket_, POLLIN, 0}, {session_->notifications().wake_fd(), POLLIN, 0}};
      const bool has_input = tls_ != nullptr && tls_->has_input();
      if (::poll(ready, 2, has_input ? 0 : -1) < 0 && errno != EINTR) return;
      if ((ready[1].revents & POLLIN) != 0 && !send_notifications()) return;
      if ((has_input || ready[0].revents != 0) && !take_requests()) return;
    }
    // A new control connection shares our wake_fd: it must not sleep through what we have just taken off it.
    session_->notifications().wake();
  }

 private:
  bool send(const void* data, size_t size) {
    if (tls_ == nullptr) return send_all(socket_, {static_cast<const char*>(data), size});
    for (wire::Gather rest = wire::gather(std::span(static_cast<const std::byte*>(data), size)); rest.bytes != 0;) {
      if (!tls_->encrypt(rest)) return false;
      const auto output = tls_->take_output();
      if (!send_all(socket_, {reinterpret_cast<const char*>(output.data()), output.size()})) return false;
    }
    return true;
  }

  Result<size_t> receive(std::span<std::byte> into) {
    if (tls_ == nullptr) return receive_ready(socket_, into);
    if (!tls_->has_input()) {
      const auto more = receive_ready(socket_, tls_->input_room());
      if (!more) return more;
      tls_->received(*more);
    }
    const bool was_inside_record = tls_->is_inside_record();
    const auto plain = tls_->decrypt(into);
    // If a record's length was changed, it swallows the heartbeats that follow.
    if (!was_inside_record || !plain || *plain != 0) record_began_ms_ = boottime_ms();
    return boottime_ms() - record_began_ms_ > wire::kTlsControlRecordMs ? fail(EBADMSG) : plain;
  }

  // The next primary must know that the session has locks. A recall only takes something away, and needs no commit.
  bool send_notifications() {
    const std::vector<std::string> frames = session_->notifications().take(token_);
    if (std::ranges::any_of(frames, tells_of_lock) && !server_.await_commit_for(*session_)) return false;
    for (const std::string& frame : frames) {
      if (!send(frame.data(), frame.size())) return false;
    }
    return true;
  }

  // Receives what is there and answers the whole requests in it.
  bool take_requests() {
    const auto more = receive(std::span(input_).subspan(received_));
    if (!more) return more.error().code == EBADMSG ? refuse() : false;
    received_ += *more;
    size_t used = 0;
    while (received_ - used >= sizeof(wire::RequestHeader)) {
      wire::RequestHeader header;
      std::memcpy(&header, &input_[used], sizeof header);
      if (!wire::check_header(header) || header.data_size != 0) return refuse();
      const size_t whole = sizeof header + wire::front_size(header);
      if (received_ - used < whole) break;
      if (!answer(wire::view_request(header, &input_[used + sizeof header]))) return false;
      used += whole;
    }
    std::memmove(input_.data(), &input_[used], received_ - used);
    received_ -= used;
    return true;
  }

  bool answer(const wire::RequestView& request) {
    if (request.header.session != session_->id()) return refuse();
    if (server_.faults.any.load() && server_.faults.dial(request.op()).error.load() != 0) return true;  // lost
    if (request.op() == wire::Op::kAck) return take_ack(request);
    wire::ReplyBuilder reply;
    if (request.op() == wire::Op::kHeartbeat && request.header.body_size == 0) {
      // In this order: who recalls something from now on waits until the new end, and all that was to be recalled
      // before is on its way when the client hears of it.
      session_->renew();
      if (session_->ended() || !send_notifications()) return false;
      const bool is_told_all = session_->notifications().all_sent();
      if (session_->to_reclaim()) {
        spdlog::info("session_reclaimed session={}", session_->id());
        session_->reclaimed();
        if (server_.on_reclaimed) server_.on_reclaimed();
      }
      // The answer renews grants, which the next primary takes to have begun under our lease.
      if (!server_.is_serving()) return true;
      reply.set_body(wire::HeartbeatBody{session_->lease_ms(), is_told_all ? session_->grants_ms() : 0});
      exchange_path_news(request, reply);
    } else if (request.op() == wire::Op::kBye && request.header.body_size == 0) {
      spdlog::info("session_ended session={} client={}", session_->id(), session_->client().hex());
      // Unmounted: nobody is left who could show what it was told, and nobody who would acknowledge.
      server_.leases.forget(session_->id());
      server_.sessions.note_bye(session_->id());
      if (request.header.flags & wire::kRequestFlagUnfinished) server_.sessions.note_unfinished();
      session_->notifications().attach();
      session_->notifications().give_up();
      server_.sessions.end(session_);
      if (!server_.await_commit_for(*session_)) return false;
    } else {
      return refuse();
    }
    complete_header(server_, request, 0, reply);
    std::array<std::byte, sizeof(wire::ReplyHeader) + sizeof(wire::HeartbeatBody)> out;
    std::memcpy(out.data(), &reply.header, sizeof reply.header);
    std::memcpy(out.data() + sizeof reply.header, reply.body.data(), reply.header.body_size);
    return send(out.data(), sizeof reply.header + reply.header.body_size);
  }

  // A client without a transfer does not notice that its path loses large frames. It would count as served, and keep
  // the primary's role here.
  void exchange_path_news(const wire::RequestView& heartbeat, wire::ReplyBuilder& reply) {
    if (session_->key_number() != 0 && wire::caches_nothing(session_->client())) return;  // It only reads snapshots.
    session_->set_loses_frames((heartbeat.header.flags & wire::kRequestFlagLosesFrames) != 0);
    session_->set_reaches_all((heartbeat.header.flags & wire::kRequestFlagReachesAll) != 0);
    if (session_->loses_frames()) server_.tests_paths_until_ms = boottime_ms() + kTestPathsMs;
    if (session_->knows_echo() && boottime_ms() < server_.tests_paths_until_ms)
      reply.header.flags |= wire::kReplyFlagTestPath;
  }

  bool take_ack(const wire::RequestView& request) {
    if (const auto ack = request.as<wire::AckBody>()) {
      session_->notifications().acknowledge(ack->sequence);
      return true;
    }
    const auto ack = request.as<wire::AckKeepBody>();
    if (!ack || !session_->recalls_names()) return refuse();
    // A client that caches nothing gets no recalls. If it could hold names, it could make others wait for it.
    if (session_->key_number() != 0 && wire::caches_nothing(session_->client())) return refuse();
    if (session_->notifications().is_pending(ack->sequence, wire::Op::kNotifyListing))
      server_.movers.listings.note_listed(ack->directory);
    // In this order, so that a change finds the recall or the hold.
    server_.leases.hold_names(session_->id(), ack->directory);
    session_->notifications().acknowledge(ack->sequence);
    return true;
  }

  bool refuse() {
    server_.metrics.protocol_errors.fetch_add(1);
    spdlog::warn("frame_refused session={} connection=control", session_->id());
    return false;
  }

  ServerState& server_;
  const std::shared_ptr<Session>& session_;
  const int socket_;
  wire::TlsSession* const tls_;
  const uint64_t token_;
  std::array<std::byte, kLaneInput> input_;
  size_t received_ = 0;
  int64_t record_began_ms_ = 0;
};

}  // namespace

void serve_control(ServerState& server, const std::shared_ptr<Session>& session, int socket, wire::TlsSession* tls,
                   uint64_t token) {
  ControlLane(server, session, socket, tls, token).serve();
}

}  // namespace voldfs::server
