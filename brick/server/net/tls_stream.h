#pragma once

#include "brick/server/net/stream.h"
#include "brick/wire/tls_session.h"

namespace voldfs::server {

// A stream that encrypts another. A reply's last piece still leaves by the system call that awaits the next request.
// It passes no descriptors.
class TlsStream final : public Stream {
 public:
  // `session` must outlive `transport`, which may have its buffers in use.
  TlsStream(Stream& transport, wire::TlsSession& session) : transport_(transport), session_(session) {}

  // Comes first, after the session's first flight was sent. Its last flight leaves with the next message.
  Result<void> shake_hands(int64_t deadline_us);

  void begin_receive(std::span<std::byte> into) override { into_ = into; }
  void begin_send(wire::Gather message, unique_fd /*descriptor*/) override { unsent_ = message; }
  bool receiving() const override { return !into_.empty(); }
  Result<void> finish_send(int64_t deadline_us) override;
  Result<size_t> finish_receive(int64_t deadline_us, int64_t send_deadline_us) override;

 private:
  Result<void> hand_over_unsent(int64_t deadline_us);
  void hand_over_output();
  Result<size_t> receive_ciphertext(int64_t deadline_us, int64_t send_deadline_us);

  Stream& transport_;
  wire::TlsSession& session_;
  wire::Gather unsent_{};
  std::span<std::byte> into_;
};

}  // namespace voldfs::server
