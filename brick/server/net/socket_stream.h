#pragma once

#include "brick/server/net/stream.h"

namespace voldfs::server {

// A stream on plain socket calls: sendmsg(2), ppoll(2) and recv(2). It needs no resource beside the socket.
class SocketStream final : public Stream {
 public:
  explicit SocketStream(int socket) : socket_(socket) {}

  void begin_receive(std::span<std::byte> into) override;
  void begin_send(wire::Gather message, unique_fd descriptor) override;
  bool receiving() const override { return receiving_; }
  Result<void> finish_send(int64_t deadline_us) override;
  Result<size_t> finish_receive(int64_t deadline_us, int64_t send_deadline_us) override;

 private:
  Result<void> await(short events, int64_t deadline_us) const;

  const int socket_;
  wire::Gather unsent_{};
  unique_fd descriptor_;  // goes with the first byte of unsent_
  std::span<std::byte> into_;
  bool receiving_ = false;
};

}  // namespace voldfs::server
