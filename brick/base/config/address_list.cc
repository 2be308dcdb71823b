#include "brick/base/config/address_list.h"

#include <arpa/inet.h>
#include <fnmatch.h>

#include <algorithm>
#include <charconv>
#include <optional>

#include "brick/base/text/user_text.h"

namespace voldfs {
namespace {

using IpBytes = std::array<uint8_t, 16>;

constexpr unsigned kIpv4Bits = 32, kIpv6Bits = 128;
constexpr size_t kMappedIpv4At = 12;
constexpr IpBytes kMappedIpv4{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};  // RFC 4291, 2.5.5.2

bool has_any_of(std::string_view text, std::string_view letters) {
  return text.find_first_of(letters) != std::string_view::npos;
}

std::vector<std::string_view> split_at(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (size_t end; (end = text.find(separator)) != std::string_view::npos; text.remove_prefix(end + 1))
    parts.push_back(text.substr(0, end));
  parts.push_back(text);
  return parts;
}

std::optional<unsigned> decimal_up_to(std::string_view text, unsigned most) {
  unsigned number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size() || number > most) return std::nullopt;
  if (text.size() > 1 && text.front() == '0') return std::nullopt;
  return number;
}

std::optional<IpBytes> parse_ip(std::string_view text) {
  if (text.find('\0') != std::string_view::npos) return std::nullopt;
  const std::string literal(text);
  IpBytes bytes = kMappedIpv4;
  if (::inet_pton(AF_INET, literal.c_str(), &bytes[kMappedIpv4At]) == 1) return bytes;
  if (::inet_pton(AF_INET6, literal.c_str(), bytes.data()) == 1) return bytes;
  return std::nullopt;
}

bool share_prefix(const IpBytes& left, const IpBytes& right, unsigned bits) {
  const size_t whole = bits / 8;
  if (!std::equal(left.begin(), left.begin() + whole, right.begin())) return false;
  return bits % 8 == 0 || (left[whole] ^ right[whole]) >> (8 - bits % 8) == 0;
}

bool is_mapped_ipv4(const IpBytes& bytes) { return share_prefix(bytes, kMappedIpv4, kIpv6Bits - kIpv4Bits); }

std::string ip_text(const IpBytes& bytes) {
  char text[INET6_ADDRSTRLEN] = "";
  if (is_mapped_ipv4(bytes)) ::inet_ntop(AF_INET, &bytes[kMappedIpv4At], text, sizeof text);
  else ::inet_ntop(AF_INET6, bytes.data(), text, sizeof text);
  return text;
}

// Whether the text has only digits, wildcards and closed classes of digits.
bool is_digit_pattern(std::string_view text, std::string_view digits) {
  bool in_class = false;
  for (const char letter : text) {
    const std::string_view one(&letter, 1);
    if (letter == (in_class ? ']' : '[')) in_class = !in_class;
    else if (!has_any_of(one, digits) && !has_any_of(one, in_class ? "-" : "*?")) return false;
  }
  return !in_class && text.find("[]") == std::string_view::npos;
}

// A mistyped pattern would match nobody, and in auth.reject that would go unnoticed.
bool is_address_pattern(std::string_view entry) {
  constexpr std::string_view kWildcards = "*?[";
  if (!has_any_of(entry, kWildcards)) return false;
  if (has_any_of(entry, ":")) {
    return std::ranges::all_of(split_at(entry, ':'),
                               [](std::string_view group) { return is_digit_pattern(group, "0123456789abcdef"); });
  }
  const auto octets = split_at(entry, '.');
  if (octets.size() > 4 || (octets.size() < 4 && !has_any_of(entry, "*"))) return false;
  return std::ranges::all_of(octets, [&](std::string_view octet) {
    return has_any_of(octet, kWildcards) ? is_digit_pattern(octet, "0123456789")
                                         : decimal_up_to(octet, UINT8_MAX).has_value();
  });
}

}  // namespace

Explained<AddressList> AddressList::parse(std::string_view text) {
  AddressList list;
  if (trim_blanks(text).empty()) return list;
  const auto entries = split_at(text, ',');
  if (entries.size() > kEntriesMax)
    return explain("The list has more than " + std::to_string(kEntriesMax) +
                   " entries. Use networks instead of single addresses.");
  for (const std::string_view typed : entries) {
    const std::string entry = ascii_lower(trim_blanks(typed));
    if (is_address_pattern(entry)) {
      list.patterns_.push_back(entry);
    } else if (!list.add_network(entry)) {
      return explain(
          quote_for_message(trim_blanks(typed)) +
          " is not an address (192.0.2.7), a network (192.0.2.0/24) or a pattern (192.0.2.*). Separate entries "
          "with commas. Host names are not supported.");
    }
    if (!list.text_.empty()) list.text_ += ',';
    list.text_ += trim_blanks(typed);
  }
  return list;
}

bool AddressList::add_network(std::string_view entry) {
  const size_t slash = entry.find('/');
  const auto address = parse_ip(entry.substr(0, slash));
  const unsigned width = has_any_of(entry, ":") ? kIpv6Bits : kIpv4Bits;
  const auto bits = slash == std::string_view::npos ? width : decimal_up_to(entry.substr(slash + 1), width);
  if (!address || !bits) return false;
  networks_.push_back({*address, kIpv6Bits - width + *bits});
  return true;
}

bool AddressList::contains(std::string_view address) const {
  const auto bytes = parse_ip(address.substr(0, address.find('%')));
  if (!bytes) return false;
  const auto holds = [&](const Network& network) {
    return is_mapped_ipv4(network.address) == is_mapped_ipv4(*bytes) &&
           share_prefix(network.address, *bytes, network.prefix_bits);
  };
  const std::string text = ip_text(*bytes);
  const auto matches = [&](const std::string& pattern) { return ::fnmatch(pattern.c_str(), text.c_str(), 0) == 0; };
  return std::ranges::any_of(networks_, holds) || std::ranges::any_of(patterns_, matches);
}

}  // namespace voldfs
