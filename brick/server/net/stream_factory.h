#pragma once

#include <atomic>
#include <memory>

#include "brick/server/net/stream.h"

namespace voldfs::server {

// Makes the streams of one brick. A stream uses io_uring if the kernel grants it a ring, and plain socket calls
// otherwise. Each connection asks anew, since kernel.io_uring_disabled and the free memory change while a brick runs.
// The first refusal is logged. Any thread.
class StreamFactory {
 public:
  // The calling thread must use and destroy the stream.
  std::unique_ptr<Stream> make(int socket);
  // Asks for a ring, so that a refusal is in the log before the first connection.
  void probe() { make(-1); }

 private:
  std::atomic<bool> refusal_logged_{false};
};

}  // namespace voldfs::server
