#include "dht/node/known_attr.h"

#include <algorithm>

#include "brick/base/clock.h"

namespace voldfs::dht {
namespace {

constexpr int64_t kSecond_ns = 1'000'000'000;
constexpr int64_t kSecondsMax = INT64_MAX / kSecond_ns - 1;

// Of a file that has gone to another brick the last word counts.
bool is_older(const Grant& one, const Grant& other) { return one.brick == other.brick && age(one) < age(other); }

void split(int64_t ns, int64_t& seconds, uint32_t& rest_ns) {
  seconds = ns / kSecond_ns - (ns % kSecond_ns < 0);
  rest_ns = static_cast<uint32_t>(ns - seconds * kSecond_ns);
}

}  // namespace

bool has_settled_blocks(const wire::Attr& attr) {
  constexpr uint64_t kBlockBytes = 512;
  constexpr uint64_t kGrowingBytesMin = 64 << 10;  // xfs allocates nothing ahead for a smaller file
  constexpr uint64_t kOverheadBytes = 16 << 10;    // the rest of the last block, extended attributes, extent trees
  const uint64_t allocated = attr.blocks * kBlockBytes;
  return allocated >= attr.size && (attr.size < kGrowingBytesMin || allocated - attr.size <= kOverheadBytes);
}

void KnownAttr::note(const wire::Attr& attr, const Grant& told) {
  const std::array seconds{attr.atime, attr.mtime, attr.ctime, attr.btime};
  const std::array rest_ns{attr.atime_ns, attr.mtime_ns, attr.ctime_ns, attr.btime_ns};
  const bool has_room = attr.rdev == 0 && attr.mode <= UINT16_MAX && attr.flags <= UINT16_MAX &&
                        std::ranges::all_of(seconds, [](int64_t s) { return s >= -kSecondsMax && s <= kSecondsMax; });
  if (!has_room || is_older(told, told_)) return;
  told_ = told;
  size_ = attr.size, blocks_ = attr.blocks;
  for (size_t i = 0; i < times_ns_.size(); ++i) times_ns_[i] = seconds[i] * kSecond_ns + rest_ns[i];
  uid_ = attr.uid, gid_ = attr.gid, nlink_ = attr.nlink, blksize_ = attr.blksize;
  told_s_ = static_cast<uint32_t>(boottime_ms() / 1000);
  mode_ = static_cast<uint16_t>(attr.mode), flags_ = static_cast<uint16_t>(attr.flags);
}

void KnownAttr::forget(const Grant& since) {
  if (is_older(since, told_)) return;
  told_ = since;
  forget();
}

bool KnownAttr::is_newer_than(const Grant& told) const { return is_older(told, told_); }

std::optional<wire::Attr> KnownAttr::get() const {
  if (!told_.may_be_kept || boottime_ms() - int64_t{told_s_} * 1000 > kAttrAgeMaxMs) return std::nullopt;
  wire::Attr attr{};
  attr.size = size_, attr.blocks = blocks_;
  split(times_ns_[0], attr.atime, attr.atime_ns);
  split(times_ns_[1], attr.mtime, attr.mtime_ns);
  split(times_ns_[2], attr.ctime, attr.ctime_ns);
  split(times_ns_[3], attr.btime, attr.btime_ns);
  attr.mode = mode_, attr.nlink = nlink_, attr.uid = uid_, attr.gid = gid_;
  attr.blksize = blksize_, attr.flags = flags_;
  return attr;
}

}  // namespace voldfs::dht
