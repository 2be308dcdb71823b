#pragma once

#include <optional>
#include <vector>

#include "brick/server/net/socket_stream.h"
#include "brick/server/net/tls_stream.h"

namespace voldfs::server {

// Receives requests and sends replies where speed does not matter. It never reads beyond a request, so that somebody
// else can go on with the connection. Deadlines are monotonic_us(). One thread.
class RequestChannel {
 public:
  // Borrows both. `tls` is null in the clear.
  RequestChannel(int socket, wire::TlsSession* tls);

  // The request is valid until the next call. EPROTO: it is none, or has more than `data_max` bytes of payload.
  // ECONNRESET, ETIMEDOUT.
  Result<wire::RequestView> receive(size_t data_max, int64_t deadline_us);
  // Sends `reply` as the answer to `request`, with the status of `outcome`.
  Result<void> answer(const wire::RequestHeader& request, const Result<void>& outcome, wire::ReplyBuilder& reply,
                      int64_t deadline_us);

 private:
  Stream& stream() { return encrypted_ ? static_cast<Stream&>(*encrypted_) : transport_; }
  Result<void> receive_exactly(std::span<std::byte> into, int64_t deadline_us);

  SocketStream transport_;
  std::optional<TlsStream> encrypted_;
  std::vector<std::byte> input_;
};

}  // namespace voldfs::server
