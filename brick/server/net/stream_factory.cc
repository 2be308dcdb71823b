#include "brick/server/net/stream_factory.h"

#include <spdlog/spdlog.h>

#include <system_error>

#include "brick/server/net/ring_stream.h"
#include "brick/server/net/socket_stream.h"

namespace voldfs::server {

std::unique_ptr<Stream> StreamFactory::make(int socket) {
  auto ring = std::make_unique<RingStream>(socket);
  const auto opened = ring->open();
  if (opened) return ring;
  if (!refusal_logged_.exchange(true)) {
    spdlog::warn("io_uring_unavailable error=\"{}\" fallback=\"plain socket calls\"",
                 std::generic_category().message(opened.error().code));
  }
  return std::make_unique<SocketStream>(socket);
}

}  // namespace voldfs::server
