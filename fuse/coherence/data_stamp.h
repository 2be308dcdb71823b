#pragma once

#include <ctime>

#include "brick/wire/types.h"
#include "dht/lease/grant.h"

namespace voldfs::fuse {

// What a file looked like when its pages in the kernel's cache were last known to be its content. A change of size,
// mtime, ctime or epoch since then means that they may not be.
struct DataStamp {
  uint64_t size = 0;
  int64_t mtime = 0, ctime = 0;
  uint32_t mtime_ns = 0, ctime_ns = 0;
  bool known = false;
  bool old_enough = false;  // so that a further change would show in its times
  dht::Grant grant;         // while it holds, nobody else has changed the file
  uint64_t data_epoch = 0;  // dht::Grants

  static DataStamp of(const wire::Attr& attr, const dht::Grant& grant, uint64_t data_epoch) {
    DataStamp stamp{attr.size,     attr.mtime,    attr.ctime,
                    attr.mtime_ns, attr.ctime_ns, attr.mode != 0 && !(attr.flags & wire::kAttrPinned),
                    false,         grant,         data_epoch};
    timespec now{};
    ::clock_gettime(CLOCK_REALTIME, &now);
    stamp.old_enough = attr.ctime + kAgeMinS < now.tv_sec;
    return stamp;
  }
  bool is_as(const DataStamp& other) const {
    return known && other.known && size == other.size && mtime == other.mtime && mtime_ns == other.mtime_ns &&
           ctime == other.ctime && ctime_ns == other.ctime_ns && data_epoch == other.data_epoch;
  }

 private:
  // Younger changes may be followed by one with the same time stamp: file systems before Linux 6.13 count it in
  // ticks of up to 10 ms, and clocks differ.
  static constexpr int64_t kAgeMinS = 1;
};

// A DataStamp in little room: one is kept for each file that was ever open, and a mount knows very many of them.
class SmallStamp {
 public:
  SmallStamp() = default;
  explicit SmallStamp(const DataStamp& stamp);
  // For a file that has changed since; while the grant holds, by this mount alone.
  explicit SmallStamp(const dht::Grant& grant) : grant_(grant) {}

  bool is_known() const { return look_ != 0; }
  bool is_as(const SmallStamp& other) const { return is_known() && (look_ | kOldEnough) == (other.look_ | kOldEnough); }
  bool is_old_enough() const { return look_ & kOldEnough; }
  const dht::Grant& grant() const { return grant_; }

 private:
  static constexpr uint64_t kOldEnough = 1;
  uint64_t look_ = 0;  // a hash of size, times and epoch, but for its last bit; 0: not known
  dht::Grant grant_;
};

}  // namespace voldfs::fuse
