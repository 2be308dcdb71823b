#include "mgmt/util/webhook_url.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cctype>
#include <charconv>

#include "brick/base/text/user_text.h"

namespace voldfs::mgmt {
namespace {

constexpr uint16_t kHttpPort = 80, kHttpsPort = 443;

// A percent sign without two hexadecimal digits stands for itself.
std::string percent_decoded(std::string_view text) {
  std::string decoded;
  while (!text.empty()) {
    uint8_t byte = 0;
    const bool is_escape = text[0] == '%' && text.size() >= 3 &&
                           std::from_chars(text.data() + 1, text.data() + 3, byte, 16).ptr == text.data() + 3;
    decoded += is_escape ? static_cast<char>(byte) : text[0];
    text.remove_prefix(is_escape ? 3 : 1);
  }
  return decoded;
}

// Fills in the host and the port from `url.authority`. The error is a clause.
Explained<void> parse_url_authority(WebhookUrl& url) {
  std::string_view rest = url.authority;
  if (rest.starts_with('[')) {
    const size_t close = rest.find(']');
    url.host = rest.substr(1, close - 1);
    in6_addr address{};
    if (close == std::string_view::npos || ::inet_pton(AF_INET6, url.host.c_str(), &address) != 1)
      return explain("the brackets do not contain an IPv6 address");
    rest.remove_prefix(close + 1);
  } else {
    url.host = rest.substr(0, rest.find(':'));
    const auto is_of_name = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '.' || c == '_'; };
    if (url.host.empty() || !std::ranges::all_of(url.host, is_of_name))
      return explain("the host name is missing or invalid");
    rest.remove_prefix(url.host.size());
  }
  url.port = url.is_https ? kHttpsPort : kHttpPort;
  if (rest.empty() || rest == ":") return {};
  const auto [end, error] = std::from_chars(rest.data() + 1, rest.data() + rest.size(), url.port);
  if (rest[0] != ':' || error != std::errc() || end != rest.data() + rest.size() || url.port == 0)
    return explain("its port is not a number from 1 to 65535");
  return {};
}

}  // namespace

Explained<WebhookUrl> parse_webhook_url(std::string_view url) {
  const auto refuse = [&](const std::string& cause) {
    return explain(quote_for_message(without_password(url)) + " is not a valid webhook URL: " + cause +
                   ". Use http[s]://[USER:PASSWORD@]HOST[:PORT]/PATH, and percent-encode / ? # in a password.");
  };
  WebhookUrl parsed;
  parsed.is_https = url.starts_with("https://");
  if (!parsed.is_https && !url.starts_with("http://")) return refuse("it does not start with http:// or https://");
  if (std::ranges::any_of(url, [](unsigned char c) { return c <= ' ' || c >= 0x7f; }))
    return refuse("it contains a space or another character that must be percent-encoded");
  std::string_view rest = url.substr(url.find("://") + 3);
  rest = rest.substr(0, rest.find('#'));
  std::string_view authority = rest.substr(0, rest.find_first_of("/?"));
  rest.remove_prefix(authority.size());
  parsed.target = (rest.starts_with('/') ? "" : "/") + std::string(rest);
  if (const size_t at = authority.rfind('@'); at != std::string_view::npos) {
    const size_t colon = std::min(authority.find(':'), at);
    parsed.user = percent_decoded(authority.substr(0, colon));
    if (colon < at) parsed.password = percent_decoded(authority.substr(colon + 1, at - colon - 1));
    authority.remove_prefix(at + 1);
  }
  parsed.authority = authority;
  if (const auto found = parse_url_authority(parsed); !found) return refuse(found.error());
  return parsed;
}

std::string without_password(std::string_view url) {
  // Up to the last "@", because a password may hold a "/" that should have been encoded.
  const size_t scheme = url.find("://"), at = url.rfind('@');
  const size_t start = scheme == std::string_view::npos || scheme > at ? 0 : scheme + 3;
  if (at == std::string_view::npos) return std::string(url);
  const size_t colon = url.find(':', start);
  if (colon > at && url.find_first_of("/?#", start) < at) return std::string(url);  // the "@" is part of the path
  return std::string(url.substr(0, colon < at ? colon + 1 : start)) + "***" + std::string(url.substr(at));
}

}  // namespace voldfs::mgmt
