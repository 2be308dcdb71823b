#include "fuse/open/short_offsets.h"

#include "fuse/protocol/limits.h"

namespace voldfs::fuse {

uint64_t ShortOffsets::offset_of(uint64_t cookie, uint64_t previous) {
  if (previous < last() && cookies_[previous] == cookie) return previous + 1;
  if (previous != last() || !offsets_.empty()) {
    if (offsets_.empty())
      for (uint64_t offset = 1; offset <= last(); ++offset) offsets_.emplace(cookies_[offset - 1], offset);
    if (const auto known = offsets_.find(cookie); known != offsets_.end()) return known->second;
    offsets_.emplace(cookie, last() + 1);
  }
  cookies_.push_back(cookie);
  return last();
}

std::optional<uint64_t> ShortOffsets::cookie_at(uint64_t offset) const {
  if (offset > last()) return std::nullopt;
  return offset == 0 ? 0 : cookies_[offset - 1];
}

void ShortOffsets::rewind() {
  if (last() > kShortOffsetsKept) *this = {};
}

}  // namespace voldfs::fuse
