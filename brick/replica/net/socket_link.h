#pragma once

#include <atomic>
#include <memory>
#include <utility>
#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/replica/net/link.h"
#include "brick/wire/tls_session.h"

namespace voldfs::replica {

// Implements Link, a message connection between two replicas, on a connected stream socket with optional TLS. Each
// message is framed by an 8-byte header with its size and type. The dialer and the Gateway each create a SocketLink
// after the handshake, exchange a LinkOpening on it, and then set the negotiated features.
//
// Links carry all written data, so the class avoids copies. Without TLS, send() passes the caller's parts directly to
// the socket, and receive() returns a span into the buffer that the socket was read into.
//
// The thread rules are those of Link. send() fails with EMSGSIZE if the payload exceeds kMessageMax. receive() fails
// with EPROTO if a header is invalid, and with ECONNRESET if the connection is closed.
class SocketLink final : public Link {
 public:
  // Takes ownership of `socket`. `tls` is a session whose handshake is complete, or null for an unencrypted link.
  static Result<std::unique_ptr<SocketLink>> make(unique_fd socket, const Id& peer,
                                                  std::unique_ptr<wire::TlsSession> tls = nullptr);

  const Id& peer() const override { return peer_; }

  // Sets the peer's voter id (its id in elections). The side that has connected learns it only from the peer's
  // LinkOpening.
  void set_peer(const Id& peer) { peer_ = peer; }
  uint64_t features() const override { return features_; }
  void set_features(uint64_t features) { features_ = features; }
  Result<void> send(uint16_t type, std::initializer_list<std::span<const std::byte>> parts) override;
  Result<Message> receive(int64_t timeout_ms) override;
  void wake() override;
  void shut_down() override;
  Transit transit() const override;

 private:
  SocketLink(unique_fd socket, unique_fd wake, const Id& peer, std::unique_ptr<wire::TlsSession> tls)
      : socket_(std::move(socket)), wake_(std::move(wake)), tls_(std::move(tls)), peer_(peer) {}

  Result<void> send_parts(wire::Gather parts);
  Result<void> send_to_socket(wire::Gather parts);
  Result<void> fill(size_t wanted, int64_t deadline_ms);
  Result<size_t> receive_ready(std::span<std::byte> into);
  Result<size_t> receive_from_socket(std::span<std::byte> into);
  Result<void> await_input(int64_t deadline_ms);

  const unique_fd socket_;
  const unique_fd wake_;  // An eventfd through which wake() interrupts poll().
  const std::unique_ptr<wire::TlsSession> tls_;
  Id peer_;
  uint64_t features_ = 0;
  std::atomic<bool> is_shut_down_{false};
  std::atomic<uint64_t> sent_bytes_{0};  // The total that was written to the socket, for transit().
  std::vector<std::byte> input_;
  size_t begin_ = 0, end_ = 0;  // The range of input_ that receive() has not returned yet.
};

}  // namespace voldfs::replica
