#include "brick/base/own_address.h"

#include <netdb.h>
#include <sys/socket.h>

#include <memory>

#include "brick/base/unique_fd.h"

namespace voldfs {

// Not by getifaddrs(3), for which the units of systemd leave no netlink.
bool is_own_address(const std::string& address) {
  addrinfo hints{};
  hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
  addrinfo* found = nullptr;
  if (::getaddrinfo(address.c_str(), "0", &hints, &found) != 0) return false;
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> here(found, &::freeaddrinfo);
  const unique_fd fd(::socket(here->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  // With the sysctl ip_nonlocal_bind any address can be bound, but nothing sent from it.
  return fd && ::bind(fd.get(), here->ai_addr, here->ai_addrlen) == 0 &&
         ::connect(fd.get(), here->ai_addr, here->ai_addrlen) == 0;
}

}  // namespace voldfs
