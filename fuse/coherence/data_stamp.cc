#include "fuse/coherence/data_stamp.h"

#include <xxhash.h>

#include <cstddef>

namespace voldfs::fuse {

SmallStamp::SmallStamp(const DataStamp& stamp) {
  if (!stamp.known) return;
  const uint64_t numbers[] = {stamp.size, static_cast<uint64_t>(stamp.mtime), static_cast<uint64_t>(stamp.ctime),
                              uint64_t{stamp.mtime_ns} << 32 | stamp.ctime_ns, stamp.data_epoch};
  constexpr uint64_t kKnown = 2;  // never 0
  look_ = (XXH3_64bits(numbers, sizeof numbers) | kKnown) & ~kOldEnough;
  if (stamp.old_enough) look_ |= kOldEnough;
  grant_ = stamp.grant;
}

}  // namespace voldfs::fuse
