#include "mgmt/util/address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <cerrno>

#include "brick/base/own_address.h"
#include "brick/base/unique_fd.h"

namespace voldfs::mgmt {

namespace {

class SocketAddress {
 public:
  SocketAddress(const std::string& address, uint16_t port) {
    auto* const four = reinterpret_cast<sockaddr_in*>(&bytes_);
    auto* const six = reinterpret_cast<sockaddr_in6*>(&bytes_);
    if (::inet_pton(AF_INET, address.c_str(), &four->sin_addr) == 1) {
      bytes_.ss_family = AF_INET;
      four->sin_port = htons(port);
      size_ = sizeof *four;
    } else if (::inet_pton(AF_INET6, address.c_str(), &six->sin6_addr) == 1) {
      bytes_.ss_family = AF_INET6;
      six->sin6_port = htons(port);
      size_ = sizeof *six;
    }
  }
  unique_fd socket(int type) const { return unique_fd(::socket(bytes_.ss_family, type | SOCK_CLOEXEC, 0)); }
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&bytes_); }
  socklen_t size() const { return size_; }  // 0: it was no literal

 private:
  sockaddr_storage bytes_{};
  socklen_t size_ = 0;
};

}  // namespace

// Of a datagram socket that is "connected", which sends nothing, to an address of the documentation.
std::string route_address() {
  for (const char* there : {"192.0.2.1", "2001:db8::1"}) {
    const SocketAddress elsewhere(there, 9);
    const unique_fd fd = elsewhere.socket(SOCK_DGRAM);
    sockaddr_storage own{};
    socklen_t size = sizeof own;
    char text[INET6_ADDRSTRLEN];
    if (fd && ::connect(fd.get(), elsewhere.get(), elsewhere.size()) == 0 &&
        ::getsockname(fd.get(), reinterpret_cast<sockaddr*>(&own), &size) == 0 &&
        ::getnameinfo(reinterpret_cast<sockaddr*>(&own), size, text, sizeof text, nullptr, 0, NI_NUMERICHOST) == 0)
      return text;
  }
  return "";
}

bool has_address(const std::string& address) { return is_own_address(address); }

bool can_connect(const std::string& address, uint16_t port, int timeout_ms) {
  const SocketAddress there(address, port);
  const unique_fd fd = there.socket(SOCK_STREAM | SOCK_NONBLOCK);
  if (!fd) return false;
  if (::connect(fd.get(), there.get(), there.size()) == 0) return true;
  pollfd ready{fd.get(), POLLOUT, 0};
  int error = 0;
  socklen_t size = sizeof error;
  return errno == EINPROGRESS && ::poll(&ready, 1, timeout_ms) == 1 &&
         ::getsockopt(fd.get(), SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error == 0;
}

}  // namespace voldfs::mgmt
