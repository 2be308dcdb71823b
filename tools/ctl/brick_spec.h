#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "brick/base/host.h"
#include "brick/base/result.h"

namespace voldfs::ctl {

// A brick as it stands on a command line: HOST:/PATH or HOST:/PATH:PORT; an IPv6 address with or without brackets.
struct BrickSpec {
  std::string host;   // name or address literal, without brackets
  std::string path;   // absolute, no "//", no slash at the end
  uint16_t port = 0;  // 0: none was given
};

Explained<BrickSpec> parse_brick_spec(std::string_view text);

// HOST:PORT, an IPv6 address in brackets.
Explained<HostPort> parse_host_port(std::string_view text);
// The same, or HOST alone, which gets `port`.
HostPort parse_host(const std::string& text, uint16_t port);

// The first address of a host (resolve_all()).
Explained<std::string> resolve(const std::string& host);

}  // namespace voldfs::ctl
