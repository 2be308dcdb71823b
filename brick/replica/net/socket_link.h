#pragma once

#include <atomic>
#include <memory>
#include <utility>
#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/replica/net/link.h"
#include "brick/wire/tls_session.h"

namespace voldfs::replica {

// A link over a connected stream socket. Parts are sent from where they are, and a payload is returned where it was
// received. EMSGSIZE: more than kMessageMax was to be sent. EPROTO: what came is no message. ECONNRESET: closed.
class SocketLink final : public Link {
 public:
  // `tls`: a session whose handshake is complete; null: in the clear.
  static Result<std::unique_ptr<SocketLink>> make(unique_fd socket, const Id& peer,
                                                  std::unique_ptr<wire::TlsSession> tls = nullptr);

  const Id& peer() const override { return peer_; }
  // For the end that learns it from the first message.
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
  const unique_fd wake_;  // eventfd
  const std::unique_ptr<wire::TlsSession> tls_;
  Id peer_;
  uint64_t features_ = 0;
  std::atomic<bool> is_shut_down_{false};
  std::atomic<uint64_t> sent_bytes_{0};
  std::vector<std::byte> input_;
  size_t begin_ = 0, end_ = 0;  // of what input_ holds and receive() has not returned
};

}  // namespace voldfs::replica
