#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/result.h"

namespace voldfs {

// A set of IP addresses, as the options auth.allow and auth.reject give it. A value.
class AddressList {
 public:
  static constexpr size_t kEntriesMax = 4096;

  // Entries are separated by commas. Each is an address (192.0.2.7, 2001:db8::7), a network (192.0.2.0/24) or a pattern
  // of glob(7) for the text of an address (*, 192.0.2.*, 10.0.[1-3].?). Host names are refused, so that access never
  // depends on a resolver. A blank text is the empty list.
  static Explained<AddressList> parse(std::string_view text);

  // `address` is a literal; anything else is in no list. Its zone is ignored, and ::ffff:192.0.2.7 is 192.0.2.7.
  bool contains(std::string_view address) const;
  bool empty() const { return text_.empty(); }
  // The entries as they were given, without blanks.
  const std::string& text() const { return text_; }

 private:
  struct Network {
    std::array<uint8_t, 16> address;  // IPv4 is mapped into IPv6
    unsigned prefix_bits;
  };
  bool add_network(std::string_view entry);

  std::vector<Network> networks_;
  std::vector<std::string> patterns_;
  std::string text_;
};

}  // namespace voldfs
