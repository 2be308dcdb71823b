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
  // With the sysctl ip_nonlocal_bind any address can be bound. IPv4 then sends nothing from it.
  if (!fd || (here->ai_family == AF_INET && ::bind(fd.get(), here->ai_addr, here->ai_addrlen) != 0)) return false;
  if (::connect(fd.get(), here->ai_addr, here->ai_addrlen) != 0) return false;
  if (here->ai_family == AF_INET) return true;
  // IPv6 would. But it chooses the destination as the source if it has that address (RFC 6724, rule 1).
  sockaddr_in6 source{};
  socklen_t size = sizeof source;
  const in6_addr& wanted = reinterpret_cast<const sockaddr_in6*>(here->ai_addr)->sin6_addr;
  return ::getsockname(fd.get(), reinterpret_cast<sockaddr*>(&source), &size) == 0 &&
         (IN6_ARE_ADDR_EQUAL(&source.sin6_addr, &wanted) || IN6_IS_ADDR_UNSPECIFIED(&wanted));
}

}  // namespace voldfs
