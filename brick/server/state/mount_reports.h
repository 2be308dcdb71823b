#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"

namespace voldfs::status {
struct MountReport;
}

namespace voldfs::server {

// Holds the reports of mounts whose calls hang or fail (wire::Op::kMountReport), so that the brick's status can pass
// them on. A mount repeats its report for as long as it is true, and one that is not repeated expires. Any thread.
class MountReports {
 public:
  static constexpr size_t kMountsMax = 128;  // Further mounts get EUSERS, and try another brick.

  // Replaces the mount's earlier report. EPROTO: `json` is no report, or is too long. `now_ms` is of boottime_ms().
  [[nodiscard]] Result<void> take(std::string_view json, int64_t now_ms);
  std::vector<status::MountReport> current(int64_t now_ms) const;

 private:
  struct Held {
    std::string json;
    int64_t expires_ms = 0;
  };

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<std::string, Held> by_client_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::server
