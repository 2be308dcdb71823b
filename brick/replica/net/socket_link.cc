#include "brick/replica/net/socket_link.h"

#include <linux/sockios.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <climits>
#include <cstring>

#include "brick/base/clock.h"
#include "brick/replica/net/limits.h"

namespace voldfs::replica {
namespace {

struct LinkFrameHeader {
  uint32_t size;  // The size of the payload in bytes.
  uint16_t type;
  uint16_t reserved;
};
static_assert(sizeof(LinkFrameHeader) == 8);

}  // namespace

Result<std::unique_ptr<SocketLink>> SocketLink::make(unique_fd socket, const Id& peer,
                                                     std::unique_ptr<wire::TlsSession> tls) {
  unique_fd wake(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!wake) return fail_errno();
  return std::unique_ptr<SocketLink>(new SocketLink(std::move(socket), std::move(wake), peer, std::move(tls)));
}

Result<void> SocketLink::send(uint16_t type, std::initializer_list<std::span<const std::byte>> parts) {
  size_t size = 0;
  for (const auto& part : parts) size += part.size();
  if (size > kMessageMax) return fail(EMSGSIZE);
  const LinkFrameHeader header{static_cast<uint32_t>(size), type, 0};
  wire::Gather gathered{};
  gathered.add(&header, sizeof header);
  for (const auto& part : parts) {
    if (gathered.count == gathered.parts.size()) {
      if (auto sent = send_parts(std::exchange(gathered, {})); !sent) return sent;
    }
    gathered.add(part.data(), part.size());
  }
  return send_parts(gathered);
}

Result<void> SocketLink::send_parts(wire::Gather parts) {
  if (!tls_) return send_to_socket(parts);
  while (parts.bytes != 0) {
    if (auto encrypted = tls_->encrypt(parts); !encrypted) return encrypted;
    if (auto sent = send_to_socket(wire::gather(tls_->take_output())); !sent) return sent;
  }
  return {};
}

Result<void> SocketLink::send_to_socket(wire::Gather parts) {
  while (parts.bytes != 0) {
    msghdr message{};
    message.msg_iov = parts.parts.data();
    message.msg_iovlen = parts.count;
    if (const ssize_t sent = ::sendmsg(socket_.get(), &message, MSG_NOSIGNAL | MSG_DONTWAIT); sent >= 0) {
      parts.advance(static_cast<size_t>(sent));
      sent_bytes_ += static_cast<size_t>(sent);
      continue;
    }
    if (errno != EAGAIN && errno != EINTR) return fail_errno();
    pollfd writable{socket_.get(), POLLOUT, 0};
    const int ready = ::poll(&writable, 1, kLinkSendMs);
    if (ready == 0) return fail(ETIMEDOUT);
    if (ready < 0 && errno != EINTR) return fail_errno();
  }
  return {};
}

Result<Message> SocketLink::receive(int64_t timeout_ms) {
  if (is_shut_down_.load()) return fail(ECONNRESET);
  const int64_t deadline_ms = boottime_ms() + std::min<int64_t>(timeout_ms, INT_MAX);
  LinkFrameHeader header{};
  if (auto filled = fill(sizeof header, deadline_ms); !filled) return fail(filled.error());
  std::memcpy(&header, input_.data() + begin_, sizeof header);
  if (header.size > kMessageMax || header.reserved != 0) return fail(EPROTO);
  if (auto filled = fill(sizeof header + header.size, deadline_ms); !filled) return fail(filled.error());
  const Message message{header.type, std::span(input_).subspan(begin_ + sizeof header, header.size)};
  begin_ += sizeof header + header.size;
  return message;
}

// Receives until input_ holds `wanted` bytes from begin_ on.
Result<void> SocketLink::fill(size_t wanted, int64_t deadline_ms) {
  if (end_ - begin_ >= wanted) return {};
  if (begin_ != 0) std::memmove(input_.data(), input_.data() + begin_, end_ - begin_);
  end_ -= std::exchange(begin_, 0);
  const size_t limit = wanted + kLinkReadAhead;
  if (input_.size() < limit) input_.resize(limit);
  while (end_ < wanted) {
    const auto more = receive_ready(std::span(input_).subspan(end_, limit - end_));
    if (!more) return fail(more.error());
    end_ += *more;
    if (*more != 0) continue;
    if (auto ready = await_input(deadline_ms); !ready) return ready;
  }
  return {};
}

// Receives the bytes that are available without waiting, and returns their number, which may be 0.
Result<size_t> SocketLink::receive_ready(std::span<std::byte> into) {
  if (!tls_) return receive_from_socket(into);
  for (;;) {
    if (auto plain = tls_->decrypt(into); !plain || *plain != 0) return plain;
    auto more = receive_from_socket(tls_->input_room());
    if (!more || *more == 0) return more;
    tls_->received(*more);
  }
}

Result<size_t> SocketLink::receive_from_socket(std::span<std::byte> into) {
  const ssize_t more = ::recv(socket_.get(), into.data(), into.size(), MSG_DONTWAIT);
  if (more < 0 && (errno == EAGAIN || errno == EINTR)) return 0;
  if (more <= 0) return more == 0 ? fail(ECONNRESET) : fail_errno();
  return static_cast<size_t>(more);
}

// Waits for input. Fails with EAGAIN if the deadline passes or wake() is called first.
Result<void> SocketLink::await_input(int64_t deadline_ms) {
  const int64_t left_ms = deadline_ms - boottime_ms();
  if (left_ms <= 0) return fail(EAGAIN);
  pollfd ready[2] = {{socket_.get(), POLLIN, 0}, {wake_.get(), POLLIN, 0}};
  if (::poll(ready, 2, static_cast<int>(left_ms)) < 0 && errno != EINTR) return fail_errno();
  if (ready[1].revents == 0) return {};
  eventfd_t ignored = 0;
  ::eventfd_read(wake_.get(), &ignored);
  return fail(EAGAIN);
}

Transit SocketLink::transit() const {
  unsigned queued = 0, unsent = 0;
  if (::ioctl(socket_.get(), SIOCOUTQNSD, &unsent) != 0 || ::ioctl(socket_.get(), SIOCOUTQ, &queued) != 0) return {};
  const uint64_t sent = sent_bytes_.load();
  return {unsent, queued - std::min(queued, unsent), sent - std::min<uint64_t>(sent, queued)};
}

void SocketLink::wake() { ::eventfd_write(wake_.get(), 1); }

void SocketLink::shut_down() {
  is_shut_down_.store(true);
  ::shutdown(socket_.get(), SHUT_RDWR);
}

}  // namespace voldfs::replica
