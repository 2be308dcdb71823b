#include "brick/base/disk/write_protection.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "brick/base/disk/mount_entry.h"

namespace voldfs {
namespace {

// These are from linux/mount.h, which glibc before 2.36 neither wraps nor can be included together with.
constexpr unsigned kCloneTree = 1, kMoveFromDescriptor = 0x4, kMoveToDescriptor = 0x40;
struct MountAttributes {
  uint64_t set = 1;  // MOUNT_ATTR_RDONLY
  uint64_t clear = 0;
  uint64_t propagation = MS_PRIVATE;
  uint64_t user_namespace = 0;
};

unique_fd open_top_mount(const std::string& path) {
  return unique_fd(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
}

// statx(2) would be simpler, but it fails on a file system that was shut down.
std::optional<MountEntry> mount_of_descriptor(int fd) {
  std::ifstream details("/proc/thread-self/fdinfo/" + std::to_string(fd));
  std::string word;
  while (details >> word && word != "mnt_id:") {
  }
  uint64_t id = 0;
  std::ifstream table("/proc/thread-self/mountinfo");
  return details >> id ? find_mount_entry(table, id) : std::nullopt;
}

// Returns the mount that a protection covers, if `top` is the root of a protection.
std::optional<MountEntry> covered_mount(int top) {
  namespace fs = std::filesystem;
  const auto own = mount_of_descriptor(top);
  std::error_code error;
  if (!own || !own->is_mounted_read_only ||
      fs::read_symlink("/proc/thread-self/fd/" + std::to_string(top), error) != own->directory)
    return std::nullopt;
  std::ifstream table("/proc/thread-self/mountinfo");
  auto below = find_mount_entry(table, own->parent);
  if (!below || below->id == own->id || below->number != own->number) return std::nullopt;
  const bool shows_what_it_covers = fs::path(own->root).lexically_relative(below->root) ==
                                    fs::path(own->directory).lexically_relative(below->directory);
  return shows_what_it_covers ? below : std::nullopt;
}

// The mount is read-only before it is attached, so its copies in other mount namespaces are read-only too. It is
// private, so that the brick does not see what somebody mounts inside of it.
Result<void> mount_protection(const std::string& path) {
  const unique_fd directory = open_top_mount(path);
  if (!directory) return fail_errno();
  const unique_fd clone(
      static_cast<int>(::syscall(SYS_open_tree, directory.get(), "", kCloneTree | O_CLOEXEC | AT_EMPTY_PATH)));
  MountAttributes attributes;
  if (!clone || ::syscall(SYS_mount_setattr, clone.get(), "", AT_EMPTY_PATH, &attributes, sizeof attributes) != 0 ||
      ::syscall(SYS_move_mount, clone.get(), "", directory.get(), "", kMoveFromDescriptor | kMoveToDescriptor) != 0)
    return fail_errno();
  if (is_write_protected(path)) return {};
  // In a chroot, the mount table may lack the mount underneath. Nobody would ever recognize this one, and lift it.
  return ::umount2(path.c_str(), MNT_DETACH) == 0 ? fail(EOPNOTSUPP) : fail_errno();
}

// A file handle names the directory without a path, so the kernel does not step onto the mount that covers it.
unique_fd open_through_parent(int top, const MountEntry& below) {
  const unique_fd parent(::openat(top, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!parent || mount_of_descriptor(parent.get()).value_or(MountEntry{}).id != below.id) return {};
  alignas(file_handle) std::array<std::byte, sizeof(file_handle) + MAX_HANDLE_SZ> buffer{};
  auto* const handle = reinterpret_cast<file_handle*>(buffer.data());
  handle->handle_bytes = MAX_HANDLE_SZ;
  if (int mount_id = 0; ::name_to_handle_at(top, "", handle, &mount_id, AT_EMPTY_PATH) != 0) return {};
  return unique_fd(::open_by_handle_at(parent.get(), handle, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

Result<unique_fd> open_directory_at_path(const std::string& path) {
  unique_fd directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory) return fail_errno();
  return directory;
}

}  // namespace

bool is_write_protected(const std::string& path) { return covered_mount(open_top_mount(path).get()).has_value(); }

// Since Linux 6.15, an ext4 that has turned read-only after an error still says "rw".
bool is_read_only_underneath(const std::string& path) {
  const auto below = covered_mount(open_top_mount(path).get());
  return below && (below->options.starts_with("ro") || below->options.find(",emergency_ro") != std::string::npos);
}

// EINVAL means that it is no mount point any more, because another process has lifted the protection meanwhile.
Result<void> lift_write_protection(const std::string& path) {
  for (unique_fd top; top = open_top_mount(path), covered_mount(top.get());) {
    const std::string link = "/proc/thread-self/fd/" + std::to_string(top.get());
    if (::umount2(link.c_str(), MNT_DETACH) != 0)
      return errno == EINVAL && !is_write_protected(path) ? Result<void>() : fail_errno();
  }
  return {};
}

Result<unique_fd> open_underneath_protection(const std::string& path) {
  const unique_fd top = open_top_mount(path);
  const auto below = covered_mount(top.get());
  if (!below) return open_directory_at_path(path);
  if (unique_fd directory = below->is_mounted_read_only ? unique_fd() : open_through_parent(top.get(), *below))
    return directory;
  if (const auto lifted = lift_write_protection(path); !lifted) return fail(lifted.error());
  auto directory = open_directory_at_path(path);
  if (const auto covered = mount_protection(path); !covered)
    spdlog::warn("write_protection_lost path={} error={}", path, covered.error().code);
  return directory;
}

unique_fd open_parent_in_brick(int root, int dir) {
  unique_fd parent(::openat(dir, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  struct stat found {};
  struct stat top {};
  if (!parent || ::fstat(parent.get(), &found) != 0 || ::fstat(root, &top) != 0) return {};
  if (found.st_dev != top.st_dev || found.st_ino != top.st_ino) return parent;
  return unique_fd(::openat(root, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

std::string directory_for_trials(const std::string& path) {
  const std::string parent = path + "/..";
  struct stat own {};
  struct stat above {};
  const bool is_beside = ::stat(path.c_str(), &own) == 0 && ::stat(parent.c_str(), &above) == 0 &&
                         own.st_dev == above.st_dev && is_write_protected(path);
  return is_beside ? parent : path;
}

// After a lazy unmount of its disk, the path may lead to the bare mount point, or to the brick of another process.
bool WriteProtection::has_left_its_path() const {
  struct stat own {};
  struct stat named {};
  return ::fstat(root_, &own) == 0 && ::stat(path_.c_str(), &named) == 0 &&
         (own.st_dev != named.st_dev || own.st_ino != named.st_ino);
}

void WriteProtection::set(bool is_wanted) {
  if (has_left_its_path()) return;
  const bool was_on = is_write_protected(path_);
  const auto done = is_wanted == was_on ? Result<void>()
                    : is_wanted         ? mount_protection(path_)
                                        : lift_write_protection(path_);
  unique_fd mount = is_wanted && done ? open_top_mount(path_) : unique_fd();
  const MutexLock lock(mutex_);
  if (!done && failure_ != done.error())
    spdlog::warn("write_protection_unchanged path={} wanted={} error={}", path_, is_wanted, done.error().code);
  if (done && is_wanted != was_on) spdlog::info("write_protection path={} on={}", path_, is_wanted);
  std::swap(mount_, mount);
  failure_ = done ? std::nullopt : std::optional(done.error());
}

WriteProtection::State WriteProtection::state() const {
  if (is_write_protected(path_)) return {.is_on = true};
  const MutexLock lock(mutex_);
  if (mount_) return {.obstacle = "its protective read-only mount was unmounted"};
  return {.obstacle = failure_
                          ? "the protective read-only mount failed: " + std::generic_category().message(failure_->code)
                          : ""};
}

}  // namespace voldfs
