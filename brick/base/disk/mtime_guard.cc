#include "brick/base/disk/mtime_guard.h"

#include <spdlog/spdlog.h>

#include <array>
#include <cerrno>

namespace voldfs {
namespace {

std::optional<timespec> mtime_of(int fd) {
  struct stat attr {};
  return ::fstat(fd, &attr) == 0 ? std::optional(attr.st_mtim) : std::nullopt;
}

}  // namespace

MtimeGuard::MtimeGuard(int dir) : dir_(dir), before_(mtime_of(dir)) {}

MtimeGuard::~MtimeGuard() {
  const auto now = mtime_of(dir_);
  if (!before_ || (now && now->tv_sec == before_->tv_sec && now->tv_nsec == before_->tv_nsec)) return;
  const std::array<timespec, 2> times{{{0, UTIME_OMIT}, *before_}};
  if (::futimens(dir_, times.data()) != 0) spdlog::warn("directory_times_changed error={}", errno);
}

}  // namespace voldfs
