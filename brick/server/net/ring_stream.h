#pragma once

#include <liburing.h>

#include "brick/server/net/stream.h"

namespace voldfs::server {

// A stream on an io_uring of its own (IORING_SETUP_SINGLE_ISSUER). A send and a receive are submitted and awaited with
// one system call where both are there.
class RingStream final : public Stream {
 public:
  explicit RingStream(int socket) : socket_(socket) {}
  ~RingStream() override;  // waits for what is under way: the kernel must not write into what its caller gives up

  // Comes first. EPERM or ENOSYS: a seccomp filter or kernel.io_uring_disabled. EINVAL: a kernel before 6.1.
  Result<void> open();

  void begin_receive(std::span<std::byte> into) override;
  void begin_send(wire::Gather message, unique_fd descriptor) override;
  bool receiving() const override { return receive_.pending; }
  Result<void> finish_send(int64_t deadline_us) override;
  Result<size_t> finish_receive(int64_t deadline_us, int64_t send_deadline_us) override;

 private:
  struct Completion {  // what a completion's user_data points to
    bool pending = false;
    int result = 0;
  };

  Result<void> submit_and_wait(unsigned count, int64_t deadline_us);
  void reap();
  void prepare_send();
  void note_sent();
  Result<void> continue_send();
  io_uring_sqe* entry(Completion& completion);

  const int socket_;
  io_uring ring_{};
  bool open_ = false;
  Completion send_, receive_;
  wire::Gather sending_{};
  unique_fd descriptor_;  // goes with the first byte of sending_
  SocketMessage message_;
};

}  // namespace voldfs::server
