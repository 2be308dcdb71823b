#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/wire/tls_session.h"

namespace voldfs::test {

// Both ends of a TCP connection over loopback, with small segments and nearly the smallest buffers that the kernel
// allows.
struct NarrowSockets {
  unique_fd brick, client;
  std::unique_ptr<wire::TlsSession> brick_tls, client_tls;  // past their handshake; null without encryption
};

// The seed chooses the sizes of the buffers. Failures are gtest's.
NarrowSockets connect_narrow_sockets(uint64_t seed, bool is_encrypted);

// Returns the bytes that carry `plain` on the socket. `tls` is null without encryption.
std::vector<std::byte> seal(wire::TlsSession* tls, std::span<const std::byte> plain);

}  // namespace voldfs::test
