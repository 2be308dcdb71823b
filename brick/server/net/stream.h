#pragma once

#include <sys/socket.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/wire/frame.h"

namespace voldfs::server {

// A connection's byte stream, with at most one send and one receive at a time. It borrows its socket. One thread
// makes, uses and destroys it. Any thread may shut the socket down, which ends what is under way.
class Stream {
 public:
  Stream() = default;
  virtual ~Stream() = default;
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  // Both only note what is to be done; the next wait hands it to the kernel.
  virtual void begin_receive(std::span<std::byte> into) = 0;  // REQUIRES: none under way
  // REQUIRES: none under way; borrows the parts. `descriptor`, if there is one, goes along with the first byte and is
  // closed after it.
  virtual void begin_send(wire::Gather message, unique_fd descriptor) = 0;
  virtual bool receiving() const = 0;

  // Waits until everything is sent. Deadlines are monotonic_us(); 0: none. ETIMEDOUT, or what the socket says.
  virtual Result<void> finish_send(int64_t deadline_us) = 0;
  // Waits until something was received, and returns how much; 0: the peer has closed. A send under way is finished
  // too, and must have ended by `send_deadline_us`.
  virtual Result<size_t> finish_receive(int64_t deadline_us, int64_t send_deadline_us) = 0;
};

// The argument of sendmsg(2), with room for one descriptor.
class SocketMessage {
 public:
  // Borrows `parts`. `descriptor` is -1 for none. The result is valid until the next call.
  const msghdr* prepare(wire::Gather& parts, int descriptor) {
    header_ = {};
    header_.msg_iov = parts.parts.data();
    header_.msg_iovlen = parts.count;
    if (descriptor < 0) return &header_;
    header_.msg_control = control_.data();
    header_.msg_controllen = control_.size();
    auto* const control = reinterpret_cast<cmsghdr*>(control_.data());
    control->cmsg_level = SOL_SOCKET;
    control->cmsg_type = SCM_RIGHTS;
    control->cmsg_len = CMSG_LEN(sizeof descriptor);
    std::memcpy(CMSG_DATA(control), &descriptor, sizeof descriptor);
    return &header_;
  }

 private:
  msghdr header_{};
  alignas(cmsghdr) std::array<std::byte, CMSG_SPACE(sizeof(int))> control_{};
};

}  // namespace voldfs::server
