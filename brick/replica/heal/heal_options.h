#pragma once

#include <cstddef>
#include <cstdint>

namespace voldfs::replica {

// The settings of one heal (see heal_source.h), in which the primary brings another replica, the target, up to date.
// The primary chooses the two flags for each heal. Only tests change the numbers.
struct HealOptions {
  // The heal fails if the other replica sends nothing for this long.
  int64_t silence_ms = 20'000;
  // The last round, which copies the remaining changes, blocks updates for at most this long. If the round takes
  // longer, it is tried again.
  int64_t freeze_ms = 2'000;
  // The target syncs and stores its progress at this interval.
  int64_t checkpoint_ms = 30'000;
  // The capacity of a WorkList, in inodes, names and ranges.
  size_t work_max = 65'536;
  // The maximum number of steps (see PatchStep) in one message.
  size_t batch_steps = 2'048;
  // A directory that is larger than this is compared in several parts.
  uint64_t listing_bytes = size_t{8} << 20;
  // If this is set, the heal may leave file data to a later heal (see Deferral).
  bool may_defer = false;
  // If this is set, the primary first reads everything that the logs list, and changes the target only if that succeeds
  // (see ReadCheck).
  bool reads_first = false;
};

}  // namespace voldfs::replica
