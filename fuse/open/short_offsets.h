#pragma once

#include <cstdint>
#include <optional>
#include <unordered_map>
#include <vector>

namespace voldfs::fuse {

// The directory offsets (d_off) of one open directory of a mount with enable-ino32. A cookie of the volume has 63
// bits, and a 32-bit program has room for 31. So the cookies are numbered from 1 in the order in which they are first
// listed. Offset 0 is the start. One thread at a time.
class ShortOffsets {
 public:
  // The offset of an entry that is listed directly behind the offset `previous`. A cookie keeps its offset.
  uint64_t offset_of(uint64_t cookie, uint64_t previous);
  // Nothing: this open has not given out the offset.
  std::optional<uint64_t> cookie_at(uint64_t offset) const;
  uint64_t last() const { return cookies_.size(); }
  // Call when reading starts from offset 0. It forgets all offsets if there are more than kShortOffsetsKept, so that a
  // program that polls a changing directory does not make them grow without end.
  void rewind();

 private:
  std::vector<uint64_t> cookies_;  // by offset - 1
  // By cookie. It stays empty until a listing differs from an earlier one.
  std::unordered_map<uint64_t, uint64_t> offsets_;
};

}  // namespace voldfs::fuse
