#include "tools/ctl/cluster/replicas/kept_copy.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/base/unique_fd.h"

namespace voldfs::ctl {

Result<void> restore_kept_copy(const std::string& copy, const std::string& to, bool is_whole) {
  std::error_code error;
  if (std::filesystem::is_symlink(copy, error)) {
    std::filesystem::copy_symlink(copy, to, error);
    return error ? fail(error.value()) : Result<void>();
  }
  if (struct stat special{}; ::lstat(copy.c_str(), &special) == 0 && !S_ISREG(special.st_mode)) {
    const bool is_made = ::mknod(to.c_str(), special.st_mode & (S_IFMT | ACCESSPERMS), special.st_rdev) == 0;
    return is_made && ::lchown(to.c_str(), special.st_uid, special.st_gid) == 0 ? Result<void>() : fail_errno();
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

// Users own the names in a volume, so each directory is entered by its descriptor, and never through a link.
Result<void> restore_kept_tree(const std::string& copy, const std::string& to) {
  struct stat kept {};
  if (::lstat(copy.c_str(), &kept) != 0) return fail_errno();
  if (!S_ISDIR(kept.st_mode)) {
    const auto restored = restore_kept_copy(copy, to, /*is_whole=*/true);
    return restored == fail(EEXIST) ? Result<void>() : restored;  // a link or a device from an interrupted run
  }
  const bool is_new = ::mkdir(to.c_str(), S_IRWXU) == 0;
  if (!is_new && errno != EEXIST) return fail_errno();
  const unique_fd target(::open(to.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!target || (is_new && (::fchown(target.get(), kept.st_uid, kept.st_gid) != 0 ||
                             ::fchmod(target.get(), kept.st_mode & ALLPERMS) != 0)))
    return fail_errno();
  const auto names = names_in(AT_FDCWD, copy.c_str());
  if (!names) return fail(names.error());
  for (const std::string& name : *names) {
    const std::string below = "/proc/self/fd/" + std::to_string(target.get()) + "/" + name;
    if (auto restored = restore_kept_tree(std::filesystem::path(copy) / name, below); !restored) return restored;
  }
  return ::fsync(target.get()) == 0 ? Result<void>() : fail_errno();
}

}  // namespace voldfs::ctl
