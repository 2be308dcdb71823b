#pragma once

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <atomic>
#include <functional>
#include <list>
#include <string>
#include <thread>

#include "brick/base/mutex.h"
#include "tests/lib/loopback.h"
#include "tests/unit/brick/server/raw_frames.h"

namespace voldfs::server {

inline unique_fd connect_to_loopback(uint16_t port) {
  unique_fd socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) socket.reset();
  return socket;
}

// The wire between clients and a brick on 127.0.0.1: passes bytes on, records them, and changes them if asked to.
// Its clients must have closed their connections before it ends.
class Relay {
 public:
  enum Direction { kToBrick, kToClient };
  // Gets each piece, and how many bytes of its connection have gone that way before it.
  using Edit = std::function<void(Direction, size_t offset, std::string& piece)>;

  explicit Relay(uint16_t brick_port) {
    ::listen(listener_.socket.get(), SOMAXCONN);
    acceptor_ = std::jthread([this, brick_port] {
      std::list<std::jthread> connections;
      for (int fd; (fd = ::accept4(listener_.socket.get(), nullptr, nullptr, SOCK_CLOEXEC)) >= 0;)
        connections.emplace_back([=, this] {
          ++connections_;
          carry(unique_fd(fd).get(), connect_to_loopback(brick_port).get());
          --connections_;
        });
    });
  }
  ~Relay() { ::shutdown(listener_.socket.get(), SHUT_RDWR); }

  uint16_t port() const { return listener_.port; }
  int connections() const { return connections_; }
  void set_edit(Edit edit) {
    const MutexLock lock(mutex_);
    edit_ = std::move(edit);
  }
  // Changes one byte of the next piece that goes this way and is long enough.
  void flip_once(Direction wanted, size_t at, char bits = 1) {
    set_edit([=, is_done = false](Direction direction, size_t, std::string& piece) mutable {
      if (direction == wanted && at < piece.size() && !std::exchange(is_done, true)) piece[at] ^= bits;
    });
  }
  std::string seen(Direction direction) const {
    const MutexLock lock(mutex_);
    return seen_[direction];
  }
  size_t pieces(Direction direction) const {
    const MutexLock lock(mutex_);
    return pieces_[direction];
  }

 private:
  void carry(int client, int brick) {
    const int on = 1;
    for (const int fd : {client, brick}) ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    pollfd from[2] = {{client, POLLIN, 0}, {brick, POLLIN, 0}};
    std::array<size_t, 2> offsets{};
    std::array<char, 65'536> room{};
    while (::poll(from, 2, -1) > 0) {
      const Direction direction = from[kToBrick].revents != 0 ? kToBrick : kToClient;
      const ssize_t size = ::recv(from[direction].fd, room.data(), room.size(), 0);
      if (size <= 0) return;
      std::string piece(room.data(), static_cast<size_t>(size));
      {
        const MutexLock lock(mutex_);
        seen_[direction] += piece;
        ++pieces_[direction];
        if (edit_) edit_(direction, offsets[direction], piece);
      }
      offsets[direction] += static_cast<size_t>(size);
      send_bytes(direction == kToBrick ? brick : client, piece);
    }
  }

  const test::Loopback listener_ = test::bind_loopback();
  // It is held while edit_ is called.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  Edit edit_ GUARDED_BY(mutex_);
  std::array<std::string, 2> seen_ GUARDED_BY(mutex_);
  std::array<size_t, 2> pieces_ GUARDED_BY(mutex_){};
  std::atomic<int> connections_{0};
  std::jthread acceptor_;
};

}  // namespace voldfs::server
