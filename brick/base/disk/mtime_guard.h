#pragma once

#include <sys/stat.h>

#include <ctime>
#include <optional>

namespace voldfs {

// Restores the modification time of a directory that no brick serves, at the end of a scope. Unlike store::KeepTimes it
// leaves no extended attribute behind. A failure is logged.
class MtimeGuard {
 public:
  // `dir` outlives this object.
  explicit MtimeGuard(int dir);
  ~MtimeGuard();
  MtimeGuard(const MtimeGuard&) = delete;
  MtimeGuard& operator=(const MtimeGuard&) = delete;
  MtimeGuard(MtimeGuard&&) = delete;
  MtimeGuard& operator=(MtimeGuard&&) = delete;

 private:
  const int dir_;
  std::optional<timespec> before_;
};

}  // namespace voldfs
