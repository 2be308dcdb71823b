#include "tools/ctl/brick_spec.h"

#include <charconv>
#include <filesystem>
#include <optional>

namespace voldfs::ctl {
namespace {

std::optional<uint16_t> parse_port(std::string_view text) {
  uint16_t port = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), port);
  if (error != std::errc() || end != text.data() + text.size() || port == 0) return std::nullopt;
  return port;
}

bool is_number(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

// Takes HOST and the colon behind it from the front of `text`; empty if there is none.
std::string take_host(std::string_view& text) {
  size_t begin = 0, end, next;
  if (text.substr(0, 1) == "[") {
    begin = 1, end = text.find(']'), next = end == std::string_view::npos ? end : end + 1;
  } else if (const size_t colon = text.find(":/");
             colon != std::string_view::npos && is_ipv6_address(text.substr(0, colon))) {
    end = next = colon;
  } else {
    end = next = text.find(':');
  }
  if (end == std::string_view::npos || next >= text.size() || text[next] != ':') return {};
  std::string host(text.substr(begin, end - begin));
  text.remove_prefix(next + 1);
  return host;
}

}  // namespace

Explained<BrickSpec> parse_brick_spec(std::string_view text) {
  const std::string whole(text);
  const auto refuse = [&](const char* why) {
    return explain("\"" + whole + "\" " + why + ". Specify a brick as HOST:/PATH or HOST:/PATH:PORT.");
  };
  BrickSpec spec;
  spec.host = take_host(text);
  if (spec.host.empty()) return refuse("has no host name");
  const size_t colon = text.rfind(':');
  if (colon != std::string_view::npos && is_number(text.substr(colon + 1))) {
    const auto port = parse_port(text.substr(colon + 1));
    if (!port) return refuse("has an invalid port");
    spec.port = *port;
    text = text.substr(0, colon);
  }
  if (text.empty() || text[0] != '/') return refuse("does not have an absolute path");
  const auto below = std::filesystem::path(text).lexically_normal().relative_path();
  if (below.empty()) return refuse("is the root directory, which cannot be a brick");
  spec.path = '/' + (below.has_filename() ? below : below.parent_path()).string();
  return spec;
}

Explained<HostPort> parse_host_port(std::string_view text) {
  const auto found = parse_endpoint(text);
  // Without brackets, what looks like a port may be the end of an IPv6 address.
  const bool is_address = !text.starts_with('[') && text.find(':') != text.rfind(':');
  if (!found || found->port == 0 || is_address) return explain("\"" + std::string(text) + "\" is not HOST:PORT.");
  return HostPort{canonical_host(found->host), found->port};
}

HostPort parse_host(const std::string& text, uint16_t port) {
  if (auto with_port = parse_host_port(text)) return *with_port;
  return {canonical_host(text), port};
}

Explained<std::string> resolve(const std::string& host) {
  auto all = resolve_all(host);
  if (!all) return explain(all.error());
  return std::move(all->front());
}

}  // namespace voldfs::ctl
