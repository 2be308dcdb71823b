#pragma once

#include <gtest/gtest.h>
#include <poll.h>

#include "brick/client/connection.h"

namespace voldfs::replica {

// A session that sends only what a test tells it to: it has no heartbeats, reclaims or repetitions of its own.
class RawSession {
 public:
  RawSession(client::BrickAddress address, client::ClientOptions options)
      : address_(std::move(address)), options_(std::move(options)) {
    connect();
  }

  const Id& client() const { return options_.client; }
  // Returns whether the session was known.
  bool connect() {
    control_ = client::Connection::open(address_, options_, wire::ConnectionKind::kControl, session_).value();
    session_ = control_->welcome().session;
    requests_ = client::Connection::open(address_, options_, wire::ConnectionKind::kRequests, session_).value();
    return control_->welcome().resumed != 0;
  }

  // With kRequestFlagResend it has the sequence of the last one.
  void send(wire::Request request, uint16_t flags = 0) {
    if ((flags & wire::kRequestFlagResend) == 0) ++sequence_;
    request.header().session = session_, request.header().sequence = sequence_, request.header().flags = flags;
    EXPECT_TRUE(requests_->send(request));
  }
  // The error is the reply's status, or ETIMEDOUT.
  Result<wire::Reply> receive(int within_ms = kWaitMs) { return receive_from(*requests_, within_ms); }
  Result<wire::Reply> call(const wire::Request& request, uint16_t flags = 0) {
    send(request, flags);
    return receive();
  }

  Result<wire::Reply> receive_control(int within_ms = kWaitMs) { return receive_from(*control_, within_ms); }
  Result<wire::Reply> heartbeat(int within_ms = kWaitMs) {
    wire::Request request(wire::Op::kHeartbeat);
    request.header().session = session_;
    EXPECT_TRUE(control_->send(request));
    return receive_control(within_ms);
  }

 private:
  static constexpr int kWaitMs = 30'000;

  static Result<wire::Reply> receive_from(client::Connection& connection, int within_ms) {
    pollfd ready{connection.fd(), POLLIN, 0};
    if (!connection.has_input() && ::poll(&ready, 1, within_ms) == 0) return fail(ETIMEDOUT);
    wire::Reply reply;
    if (auto received = connection.receive(reply, {}); !received) return fail(received.error());
    if (reply.header.status != 0) return fail(static_cast<int>(reply.header.status));
    return reply;
  }

  const client::BrickAddress address_;
  const client::ClientOptions options_;
  std::unique_ptr<client::Connection> control_, requests_;
  uint64_t session_ = 0, sequence_ = 0;
};

}  // namespace voldfs::replica
