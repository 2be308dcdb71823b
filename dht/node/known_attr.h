#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "brick/wire/types.h"
#include "dht/lease/grant.h"

namespace voldfs::dht {

// After this time attributes are asked for again, however long their grant holds: reading changes the time of last
// access, and bricks tell nobody of that.
inline constexpr int64_t kAttrAgeMaxMs = 3'600'000;

// Whether the file has the blocks that its size needs, and no more. Otherwise their number may change after a write
// without a recall: xfs frees blocks beyond the end when the brick closes the file, and ZFS counts new blocks only
// seconds later.
bool has_settled_blocks(const wire::Attr& attr);

// A file's attributes as its brick has told them last, in little room: a mount knows very many files. Guarded by its
// owner.
class KnownAttr {
 public:
  // Notes a brick's answer. Ignored if it is older than what is known, or has no room here (devices, times beyond the
  // year 2262).
  void note(const wire::Attr& attr, const Grant& told);
  // What the brick has told before `since` is out of date.
  void forget(const Grant& since);
  void forget() { told_.may_be_kept = false; }
  // Empty: the brick has to be asked. Otherwise true as long as grant() holds.
  std::optional<wire::Attr> get() const;
  const Grant& grant() const { return told_; }
  bool is_newer_than(const Grant& told) const;

 private:
  Grant told_;  // `may_be_kept` is false if nothing is known but when it ended
  uint64_t size_ = 0, blocks_ = 0;
  std::array<int64_t, 4> times_ns_{};  // since 1970: access, modification, change, birth
  uint32_t uid_ = 0, gid_ = 0, nlink_ = 0, blksize_ = 0;
  uint32_t told_s_ = 0;  // CLOCK_BOOTTIME
  uint16_t mode_ = 0, flags_ = 0;
};

}  // namespace voldfs::dht
