#pragma once

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <string>

#include "brick/base/clock.h"
#include "brick/wire/frame.h"

// For peers that write to a brick's socket themselves.
namespace voldfs::server {

inline constexpr uint32_t kSoonMs = 20'000;  // of what happens at once, on a busy machine

inline std::string bytes_of(const wire::Request& request) {
  std::string out;
  const wire::Gather message = wire::gather(request);
  for (size_t i = 0; i < message.count; ++i)
    out.append(static_cast<const char*>(message.parts[i].iov_base), message.parts[i].iov_len);
  return out;
}

// Inlined, GCC warns of the bytes that a request does not use.
[[gnu::noinline]] inline wire::Request whole(wire::Request request) {
  request.header().magic = wire::kRequestMagic, request.header().version = wire::kVersion;
  return request;
}

inline void send_bytes(int socket, const std::string& bytes) {
  // The brick may have hung up before the last of them.
  for (size_t sent = 0; sent < bytes.size();) {
    const ssize_t more = ::send(socket, bytes.data() + sent, bytes.size() - sent, MSG_NOSIGNAL);
    if (more <= 0) return;
    sent += static_cast<size_t>(more);
  }
}

// Whether the brick ends the connection; what it says before that is skipped.
inline bool is_hung_up(int socket, int64_t within_ms = kSoonMs) {
  const int64_t until = boottime_ms() + within_ms;
  for (;;) {
    pollfd ready{socket, POLLIN, 0};
    if (::poll(&ready, 1, static_cast<int>(std::max<int64_t>(until - boottime_ms(), 0))) <= 0) return false;
    char skipped[4096];
    if (::recv(socket, skipped, sizeof skipped, 0) <= 0) return true;
  }
}

}  // namespace voldfs::server
