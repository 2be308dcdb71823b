#include "mgmt/host/listened_ports.h"

#include <arpa/inet.h>
#include <netdb.h>

#include <cstdio>
#include <cstring>
#include <fstream>

#include "brick/base/unique_fd.h"

namespace voldfs::mgmt {

namespace {

// An address as the kernel writes it there: each 32 bits as a number of this machine. Empty: it is none.
std::string in_table(int family, const std::string& address) {
  uint32_t words[4] = {};
  if (::inet_pton(family, address.c_str(), words) != 1) return "";
  std::string text;
  for (int i = 0; i < (family == AF_INET ? 1 : 4); ++i) {
    char word[9];
    std::snprintf(word, sizeof word, "%08X", words[i]);
    text += word;
  }
  return text;
}

}  // namespace

// proc(5), /proc/net/tcp: "  0: 0200007F:5E88 00000000:0000 0A ...", local and remote address, state. Those who listen
// (0A) come first (tcp_seq_start() in the kernel): the connections, of which there may be many, are not read.
std::set<uint16_t> listened_ports(const std::string& address) {
  std::set<uint16_t> ports;
  for (const auto& [table, family] : {std::pair("/proc/net/tcp", AF_INET), std::pair("/proc/net/tcp6", AF_INET6)}) {
    const std::string wanted = in_table(family, address);
    std::ifstream lines(table);
    std::string line;
    std::getline(lines, line);  // the columns' names
    while (std::getline(lines, line)) {
      char local[33], state[3];
      unsigned port = 0;
      if (std::sscanf(line.c_str(), " %*d: %32[0-9A-F]:%4X %*s %2s", local, &port, state) != 3) continue;
      if (std::strcmp(state, "0A") != 0) break;
      const bool everywhere = std::strspn(local, "0") == std::strlen(local);
      if (everywhere || local == wanted) ports.insert(static_cast<uint16_t>(port));
    }
  }
  return ports;
}

// With SO_REUSEADDR on both, a socket that does not listen hinders no other: socket(7).
bool is_free_port(const std::string& address, uint16_t port) {
  addrinfo hints{}, *place = nullptr;
  hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
  hints.ai_socktype = SOCK_STREAM;
  if (::getaddrinfo(address.c_str(), std::to_string(port).c_str(), &hints, &place) != 0) return false;
  const unique_fd fd(::socket(place->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int yes = 1;
  const bool is_free = fd && ::setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) == 0 &&
                       ::bind(fd.get(), place->ai_addr, place->ai_addrlen) == 0;
  ::freeaddrinfo(place);
  return is_free;
}

}  // namespace voldfs::mgmt
