#include "brick/base/config/server_list.h"

#include "brick/base/host.h"
#include "brick/base/text/user_text.h"

namespace voldfs {
namespace {

// Splits at each separator outside of brackets, and trims the parts. Keeps empty ones.
std::vector<std::string_view> split_hosts(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  bool in_brackets = false;
  size_t start = 0;
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '[' || text[at] == ']') in_brackets = text[at] == '[';
    if (in_brackets || text[at] != separator) continue;
    parts.push_back(trim_blanks(text.substr(start, at - start)));
    start = at + 1;
  }
  parts.push_back(trim_blanks(text.substr(start)));
  return parts;
}

bool is_server(const std::string& host) {
  return is_ipv6_address(host) || (!host.empty() && host.find_first_of(":[]") == std::string::npos);
}

}  // namespace

Explained<std::vector<std::string>> parse_servers(std::string_view text) {
  std::vector<std::string> servers;
  for (const std::string_view part : split_hosts(text, ',')) {
    if (part.empty()) continue;
    servers.push_back(canonical_host(part));
    if (!is_server(servers.back()))
      return explain("\"" + std::string(part) +
                     "\" is not a host name or address (use server-port= to specify a port)");
  }
  if (servers.empty()) return explain("no server is specified");
  return servers;
}

Explained<std::vector<std::string>> parse_backup_servers(std::string_view text) {
  std::vector<std::string> servers;
  for (const std::string_view group : split_hosts(text, ',')) {
    const auto parts = is_ipv6_address(group) ? std::vector{group} : split_hosts(group, ':');
    for (const std::string_view& part : parts) {
      // Templates leave an empty list or a colon at an end. Two colons are part of an IPv6 address.
      if (part.empty() && (&part == &parts.front() || &part == &parts.back())) continue;
      servers.push_back(canonical_host(part));
      if (!is_server(servers.back()))
        return explain(
            "must have the form SERVER:SERVER:..., with IPv6 addresses in brackets, as in [2001:db8::1]:[2001:db8::2]");
    }
  }
  return servers;
}

}  // namespace voldfs
