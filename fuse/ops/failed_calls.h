#pragma once

#include <cstdint>

#include "brick/base/mutex.h"
#include "fuse/protocol/rate_limit.h"

namespace voldfs::fuse {

// Whether a local file system could give this error to this request (enum fuse_opcode) with nothing wrong on its disk.
// An error that is not known to be the caller's own counts as a failure of the volume.
bool is_callers_error(uint32_t opcode, int error);

// Counts and logs the errors that the mount has returned through no fault of the caller. Any thread.
class FailedCalls {
 public:
  // A series of failures ends when there has been none for this long.
  static constexpr int64_t kQuietMs = 25'000;

  struct Series {
    uint64_t count = 0;
    uint32_t opcode = 0;  // This and `error` belong to the latest failure.
    int error = 0;
  };

  // Call this for every error that the kernel gets. `now_ms` is of boottime_ms().
  void note(uint32_t opcode, int error, int64_t now_ms);
  // Use this instead for an error that is known not to be the caller's, whatever its number is.
  void note_failure(uint32_t opcode, int error, int64_t now_ms);
  Series current(int64_t now_ms) const;  // Its count is 0 if no series is under way.
  uint64_t total() const;

 private:
  RateLimit log_limit_{10'000'000};
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Series series_ GUARDED_BY(mutex_);
  int64_t ends_ms_ GUARDED_BY(mutex_) = 0;
  uint64_t total_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::fuse
