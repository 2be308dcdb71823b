#include "brick/server/net/socket_stream.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::server {

void SocketStream::begin_receive(std::span<std::byte> into) {
  into_ = into;
  receiving_ = true;
}

void SocketStream::begin_send(wire::Gather message, unique_fd descriptor) {
  unsent_ = message;
  descriptor_ = std::move(descriptor);
}

Result<void> SocketStream::finish_send(int64_t deadline_us) {
  while (unsent_.bytes != 0) {
    SocketMessage message;
    const ssize_t sent = ::sendmsg(socket_, message.prepare(unsent_, descriptor_.get()), MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent >= 0) {
      descriptor_.reset();
      unsent_.advance(static_cast<size_t>(sent));
    } else if (errno != EAGAIN && errno != EINTR) {
      return fail_errno();
    } else if (auto writable = await(POLLOUT, deadline_us); !writable) {
      return writable;
    }
  }
  return {};
}

// The wait is in ppoll(2) even without a deadline. A thread that sleeps in recv(2) on a unix socket is also woken when
// the peer takes the reply.
Result<size_t> SocketStream::finish_receive(int64_t deadline_us, int64_t send_deadline_us) {
  if (auto sent = finish_send(send_deadline_us); !sent) return fail(sent.error());
  for (;;) {
    if (auto readable = await(POLLIN, deadline_us); !readable) return fail(readable.error());
    const ssize_t received = ::recv(socket_, into_.data(), into_.size(), MSG_DONTWAIT);
    if (received < 0 && (errno == EAGAIN || errno == EINTR)) continue;
    receiving_ = false;
    if (received < 0) return fail_errno();
    return static_cast<size_t>(received);
  }
}

// An error or a hang-up of the socket counts as ready: the call that follows reports it.
Result<void> SocketStream::await(short events, int64_t deadline_us) const {
  for (;;) {
    const int64_t left_us = deadline_us == 0 ? 0 : std::max<int64_t>(deadline_us - monotonic_us(), 0);
    const timespec left{left_us / 1'000'000, left_us % 1'000'000 * 1000};
    pollfd wanted{socket_, events, 0};
    const int ready = ::ppoll(&wanted, 1, deadline_us == 0 ? nullptr : &left, nullptr);
    if (ready > 0) return {};
    if (ready == 0) return fail(ETIMEDOUT);
    if (errno != EINTR) return fail_errno();
  }
}

}  // namespace voldfs::server
