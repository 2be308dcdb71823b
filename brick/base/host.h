#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/result.h"

namespace voldfs {

struct HostPort {
  std::string host;  // a name or an address, without brackets
  uint16_t port = 0;
};
// HOST:PORT, an IPv6 address in brackets, as in [2001:db8::1]:24200; one without them ends at the last colon. Port 0 is
// taken. Null: it is something else.
std::optional<HostPort> parse_endpoint(std::string_view text);
// HOST:PORT, with an IPv6 address in brackets.
std::string endpoint_text(const std::string& host, uint16_t port);

// Whether the text is an IPv6 address without brackets. It may have a zone, as in fe80::1%eth0.
bool is_ipv6_address(std::string_view text);
// Removes the brackets around a host, and writes an IPv6 address as resolve_all() does (RFC 5952). Two spellings of one
// address give the same text. A name stays as it is; no resolver is asked.
std::string canonical_host(std::string_view host);
// Whether a machine calls itself by this address: 127.0.0.1, ::1, or 127.0.1.1, which Debian gives to the host's own
// name. The rest of 127.0.0.0/8 does not count, because whole clusters are tried out there.
bool is_localhost_address(std::string_view address);

// The addresses of a host, as literals, at least one, in the order of the system's resolver; of a literal, itself.
// Blocking.
Explained<std::vector<std::string>> resolve_all(const std::string& host);

}  // namespace voldfs
