#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "brick/base/result.h"
#include "brick/wire/frame.h"
#include "brick/wire/proof.h"

namespace voldfs::wire {

// How long the rest of a record is waited for. A changed length would otherwise leave both ends waiting.
inline constexpr int kTlsRecordMs = 30'000;
inline constexpr int kTlsControlRecordMs = 2'000;  // on a control connection, where a lease runs out meanwhile
// Records after which a sender changes its key. AES-GCM allows 2^24.5 (RFC 8446, 5.5), and OpenSSL does not count.
inline constexpr uint32_t kTlsRecordsPerKey = 1U << 23;

// One end of a TLS 1.3 connection with a pre-shared key and an ephemeral key exchange. It does no I/O: its owner moves
// the ciphertext, many records with one system call. One thread at a time.
//
// The brick takes the role of TLS's client. So its first flight travels with the challenge and its last with the
// welcome, and encryption adds no round trip.
//
// EBADMSG means that the peer has another key, or that bytes were changed. After an error the session is of no use.
class TlsSession {
 public:
  // ENOPROTOOPT: OpenSSL lacks memory or an algorithm, which is logged.
  static Result<std::unique_ptr<TlsSession>> start(Side side, const TlsKey& key,
                                                   uint32_t records_per_key = kTlsRecordsPerKey);
  ~TlsSession();
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  // Goes on as far as the input allows, and may leave output. False: it needs more input.
  Result<bool> shake_hands();

  // Where to receive ciphertext; received() then tells how much. REQUIRES: !has_input()
  std::span<std::byte> input_room();
  void received(size_t size);
  // Whether decrypt() has work that poll(2) on the socket does not show.
  bool has_input() const;
  // Whether a record has begun and lacks its end.
  bool is_inside_record() const;
  // Returns the bytes of authenticated plaintext. 0: it needs more input. REQUIRES: !into.empty()
  Result<size_t> decrypt(std::span<std::byte> into);

  // Takes as much off the message as the output has room for.
  Result<void> encrypt(Gather& message);
  // The ciphertext to send. It is valid until the next shake_hands(), encrypt() or decrypt() that has work.
  std::span<const std::byte> take_output();

 private:
  struct Impl;
  explicit TlsSession(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::wire
