#include "brick/base/host.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <sys/socket.h>

#include <array>
#include <charconv>
#include <memory>

namespace voldfs {

std::optional<HostPort> parse_endpoint(std::string_view text) {
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  std::string_view host = text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  HostPort found{std::string(host), 0};
  const char* const end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data() + colon + 1, end, found.port);
  if (host.empty() || parsed.ec != std::errc() || parsed.ptr != end) return std::nullopt;
  return found;
}

std::string endpoint_text(const std::string& host, uint16_t port) {
  return (host.find(':') == std::string::npos ? host : "[" + host + "]") + ":" + std::to_string(port);
}

bool is_ipv6_address(std::string_view text) {
  const size_t percent = text.find('%');
  if (percent != std::string_view::npos && text.find(':', percent) != std::string_view::npos) return false;
  in6_addr address{};
  return ::inet_pton(AF_INET6, std::string(text.substr(0, percent)).c_str(), &address) == 1;
}

std::string canonical_host(std::string_view host) {
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  const std::string literal(host.substr(0, host.find('%')));
  in6_addr address{};
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (::inet_pton(AF_INET6, literal.c_str(), &address) != 1 ||
      !::inet_ntop(AF_INET6, &address, text.data(), text.size()))
    return std::string(host);
  return text.data() + std::string(host.substr(literal.size()));
}

bool is_localhost_address(std::string_view address) {
  return address == "127.0.0.1" || address == "::1" || address == "127.0.1.1";
}

Explained<std::vector<std::string>> resolve_all(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  const int error = ::getaddrinfo(host.c_str(), nullptr, &hints, &list);
  if (error != 0) return explain("Cannot resolve the host name " + host + ": " + ::gai_strerror(error) + '.');
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner(list, &::freeaddrinfo);
  std::vector<std::string> addresses;
  for (const addrinfo* each = list; each; each = each->ai_next) {
    std::array<char, NI_MAXHOST> literal{};
    const int printed =
        ::getnameinfo(each->ai_addr, each->ai_addrlen, literal.data(), literal.size(), nullptr, 0, NI_NUMERICHOST);
    if (printed != 0)
      return explain("The address of " + host + " cannot be converted to text: " + ::gai_strerror(printed) + '.');
    addresses.emplace_back(literal.data());
  }
  return addresses;
}

}  // namespace voldfs
