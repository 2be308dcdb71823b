#include "fuse/daemon/mount_namespace.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/nsfs.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include <array>
#include <filesystem>
#include <system_error>
#include <thread>

namespace voldfs::fuse {

Explained<MountNamespace> MountNamespace::find(const std::string& name) {
  MountNamespace found;
  if (name.empty()) return found;
  const bool is_pid = name.find_first_not_of("0123456789") == std::string::npos;
  const std::string path = is_pid ? "/proc/" + name + "/ns/mnt" : name;
  const unique_fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK));
  struct stat wanted {};
  struct stat own {};
  if (!file || ::fstat(file.get(), &wanted) < 0) {
    const int error = errno;
    return explain("mount namespace " + path + ": " + std::generic_category().message(error));
  }
  const bool is_known = ::stat("/proc/self/ns/mnt", &own) == 0;
  if (!is_known || wanted.st_dev != own.st_dev || ::ioctl(file.get(), NS_GET_NSTYPE) != CLONE_NEWNS)
    return explain(path + " is not a mount namespace; specify a process id or a file such as /proc/PID/ns/mnt");
  if (wanted.st_ino == own.st_ino) return found;
  // mount(8) names a descriptor of its own, which goes when it exits. A namespace that is bound to a file stays there.
  std::error_code ignored;
  const auto bound = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(file.get()), ignored);
  found.device_ = wanted.st_dev;
  found.inode_ = wanted.st_ino;
  found.path_ = found.open_if_same(AT_FDCWD, bound.c_str()) ? bound.string() : path;
  return found;
}

unique_fd MountNamespace::open_if_same(int directory, const char* path) const {
  struct stat found {};
  const auto is_same = [&] { return found.st_dev == device_ && found.st_ino == inode_; };
  if (::fstatat(directory, path, &found, 0) < 0 || !is_same()) return {};
  unique_fd file(::openat(directory, path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK));
  if (!file || ::fstat(file.get(), &found) < 0 || !is_same()) return {};
  return file;
}

// Tries the place where the namespace was found, and then each process.
unique_fd MountNamespace::open() const {
  if (unique_fd file = open_if_same(AT_FDCWD, path_.c_str())) return file;
  const unique_fd proc(::open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  alignas(dirent64) std::array<char, 8192> entries{};
  for (ssize_t size = 0; (size = ::getdents64(proc.get(), entries.data(), entries.size())) > 0;) {
    for (ssize_t at = 0; at < size;) {
      const auto* entry = reinterpret_cast<const dirent64*>(entries.data() + at);
      at += entry->d_reclen;
      if (entry->d_name[0] < '1' || entry->d_name[0] > '9') continue;
      const unique_fd process(::openat(proc.get(), entry->d_name, O_PATH | O_DIRECTORY | O_CLOEXEC));
      if (unique_fd file = open_if_same(process.get(), "ns/mnt")) return file;
    }
  }
  return {};
}

Result<void> MountNamespace::enter() const {
  if (is_own()) return {};
  const unique_fd file = open();
  if (!file) return fail(ENOENT);
  // setns(2) refuses a thread that shares its root and working directory with others.
  if (::unshare(CLONE_FS) < 0 || ::setns(file.get(), CLONE_NEWNS) < 0) return fail_errno();
  return {};
}

Result<void> MountNamespace::run(const std::function<void()>& work) const {
  if (is_own()) {
    work();
    return {};
  }
  Result<void> entered;
  std::thread([&] {
    entered = enter();
    if (entered) work();
  }).join();
  return entered;
}

}  // namespace voldfs::fuse
