#include "brick/base/release.h"

#include <charconv>

namespace voldfs {

uint32_t own_release() {
  static const uint32_t release = parse_release(VOLDFS_VERSION);
  return release;
}

std::string release_text(uint32_t release) {
  const auto part = [&](unsigned shift) { return std::to_string((release >> shift) & 0xffU); };
  return release == 0 ? "" : part(16) + "." + part(8) + "." + part(0);
}

uint32_t parse_release(std::string_view text) {
  uint32_t release = 0;
  for (size_t at = 0; at < text.size(); ++at) {
    uint8_t part = 0;
    at = static_cast<size_t>(std::from_chars(text.data() + at, text.data() + text.size(), part).ptr - text.data());
    release = (release << 8U) | part;
  }
  return release_text(release) == text ? release : 0;
}

}  // namespace voldfs
