#include "tests/lib/narrow_sockets.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <random>

#include "tests/lib/loopback.h"

namespace voldfs::test {
namespace {

void narrow_down(int socket, std::mt19937_64& random) {
  const auto set = [socket](int level, int option, int value) {
    EXPECT_EQ(::setsockopt(socket, level, option, &value, sizeof value), 0) << option;
  };
  set(SOL_SOCKET, SO_SNDBUF, static_cast<int>(1 + random() % 4096));
  // A smaller window would leave the sender to its persist timer.
  set(SOL_SOCKET, SO_RCVBUF, static_cast<int>(4096 + random() % 4096));
  set(IPPROTO_TCP, TCP_MAXSEG, 536);
  set(IPPROTO_TCP, TCP_NODELAY, 1);
}

void shake_hands_in_memory(wire::TlsSession& brick, wire::TlsSession& client) {
  Result<bool> is_done = brick.shake_hands();
  for (wire::TlsSession* from : {&brick, &client, &brick}) {
    wire::TlsSession& to = from == &brick ? client : brick;
    for (auto rest = from->take_output(); is_done && !rest.empty(); is_done = to.shake_hands()) {
      const auto room = to.input_room();
      const size_t size = std::min(room.size(), rest.size());
      std::ranges::copy(rest.first(size), room.begin());
      to.received(size);
      rest = rest.subspan(size);
    }
  }
  EXPECT_EQ(is_done, true);
}

}  // namespace

NarrowSockets connect_narrow_sockets(uint64_t seed, bool is_encrypted) {
  std::mt19937_64 random(seed);
  const Loopback listener = bind_loopback();
  narrow_down(listener.socket.get(), random);  // the accepted socket inherits this
  EXPECT_EQ(::listen(listener.socket.get(), 1), 0);
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  EXPECT_EQ(::getsockname(listener.socket.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);

  NarrowSockets sockets;
  sockets.client.reset(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  narrow_down(sockets.client.get(), random);
  EXPECT_EQ(::connect(sockets.client.get(), reinterpret_cast<sockaddr*>(&address), size), 0);
  sockets.brick.reset(::accept4(listener.socket.get(), nullptr, nullptr, SOCK_CLOEXEC));
  if (!is_encrypted) return sockets;
  sockets.brick_tls = wire::TlsSession::start(wire::Side::kBrick, {1}).value();
  sockets.client_tls = wire::TlsSession::start(wire::Side::kClient, {1}).value();
  shake_hands_in_memory(*sockets.brick_tls, *sockets.client_tls);
  return sockets;
}

std::vector<std::byte> seal(wire::TlsSession* tls, std::span<const std::byte> plain) {
  if (tls == nullptr) return {plain.begin(), plain.end()};
  std::vector<std::byte> sealed;
  for (wire::Gather rest = wire::gather(plain); rest.bytes != 0;) {
    if (!tls->encrypt(rest)) {
      ADD_FAILURE() << "The bytes cannot be encrypted.";
      break;
    }
    const auto output = tls->take_output();
    sealed.insert(sealed.end(), output.begin(), output.end());
  }
  return sealed;
}

}  // namespace voldfs::test
