#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "brick/base/result.h"

namespace voldfs::mgmt {

// http[s]://[USER[:PASSWORD]@]HOST[:PORT][/PATH][?QUERY][#FRAGMENT] (RFC 3986).
struct WebhookUrl {
  bool is_https = false;
  std::optional<std::string> user;  // percent-decoded
  std::string password;             // percent-decoded
  std::string host;                 // an IPv6 address has no brackets
  uint16_t port = 0;
  std::string authority;  // HOST[:PORT] as it was written, for the Host header
  std::string target;     // the path and the query as they were written; begins with a slash
};

// The error does not show the password.
Explained<WebhookUrl> parse_webhook_url(std::string_view url);

// The URL with "***" for its password, or for a user name that stands alone and so is a token. Takes any text.
std::string without_password(std::string_view url);

}  // namespace voldfs::mgmt
