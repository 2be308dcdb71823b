#include "brick/server/net/tls_stream.h"

#include <utility>

#include "brick/base/clock.h"

namespace voldfs::server {

Result<void> TlsStream::shake_hands(int64_t deadline_us) {
  for (;;) {
    const auto is_done = session_.shake_hands();
    if (!is_done) return fail(is_done.error());
    if (*is_done) return {};
    hand_over_output();
    const auto more = receive_ciphertext(deadline_us, deadline_us);
    if (!more || *more == 0) return fail(more ? Error(ECONNRESET) : more.error());
  }
}

Result<void> TlsStream::finish_send(int64_t deadline_us) {
  if (auto handed = hand_over_unsent(deadline_us); !handed) return handed;
  return transport_.finish_send(deadline_us);
}

Result<size_t> TlsStream::finish_receive(int64_t deadline_us, int64_t send_deadline_us) {
  const std::span<std::byte> into = std::exchange(into_, {});
  // With input at hand there may be no receive that would finish the send.
  const auto sent = session_.has_input() ? finish_send(send_deadline_us) : hand_over_unsent(send_deadline_us);
  if (!sent) return fail(sent.error());
  for (;;) {
    if (auto plain = session_.decrypt(into); !plain || *plain != 0) return plain;
    if (deadline_us == 0 && session_.is_inside_record())
      deadline_us = monotonic_us() + int64_t{wire::kTlsRecordMs} * 1000;
    if (auto more = receive_ciphertext(deadline_us, send_deadline_us); !more || *more == 0) return more;
  }
}

// Sends all pieces but the last, which is only begun.
Result<void> TlsStream::hand_over_unsent(int64_t deadline_us) {
  while (unsent_.bytes != 0) {
    if (auto sent = transport_.finish_send(deadline_us); !sent) return sent;
    if (auto encrypted = session_.encrypt(unsent_); !encrypted) return encrypted;
    hand_over_output();
  }
  return {};
}

void TlsStream::hand_over_output() {
  const auto output = session_.take_output();
  if (!output.empty()) transport_.begin_send(wire::gather(output), {});
}

Result<size_t> TlsStream::receive_ciphertext(int64_t deadline_us, int64_t send_deadline_us) {
  transport_.begin_receive(session_.input_room());
  auto more = transport_.finish_receive(deadline_us, send_deadline_us);
  if (more) session_.received(*more);
  return more;
}

}  // namespace voldfs::server
