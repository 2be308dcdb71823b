#include "tools/ctl/cluster/replicas/kept_copy.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "brick/base/disk/sparse_file.h"
#include "brick/base/unique_fd.h"

namespace voldfs::ctl {

Result<void> restore_kept_copy(const std::string& copy, const std::string& to, bool is_whole) {
  std::error_code error;
  if (std::filesystem::is_symlink(copy, error)) {
    std::filesystem::copy_symlink(copy, to, error);
    return error ? fail(error.value()) : Result<void>();
  }
  if (std::filesystem::equivalent(copy, to, error)) return fail(EINVAL);
  const unique_fd source(::open(copy.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat kept {};
  if (!source || ::fstat(source.get(), &kept) != 0) return fail_errno();

  // Users own the names in a volume, so root follows no link and waits for no FIFO there.
  constexpr int kFlags = O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
  unique_fd target(::open(to.c_str(), kFlags | (is_whole ? O_TRUNC : 0)));
  if (!target && errno == ENOENT && is_whole) {
    target.reset(::open(to.c_str(), kFlags | O_CREAT | O_EXCL, S_IRUSR | S_IWUSR));
    if (target && (::fchown(target.get(), kept.st_uid, kept.st_gid) != 0 ||
                   ::fchmod(target.get(), kept.st_mode & ACCESSPERMS) != 0))
      return fail_errno();
  }
  if (!target || (::lseek(target.get(), 0, SEEK_END) < kept.st_size && ::ftruncate(target.get(), kept.st_size) != 0))
    return fail_errno();
  return copy_data_extents(source.get(), target.get()).and_then([&] {
    return ::fsync(target.get()) == 0 ? Result<void>() : fail_errno();
  });
}

}  // namespace voldfs::ctl
