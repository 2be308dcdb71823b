#include "brick/base/disk/file_system_trials.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <system_error>
#include <vector>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/mtime_guard.h"
#include "brick/base/disk/xattr_names.h"
#include "brick/base/disk/zfs.h"
#include "brick/base/unique_fd.h"

namespace voldfs {
namespace {

constexpr size_t kProbeIdBytes = 16;
constexpr size_t kProbeRecordBytes = 512;  // about a transaction's record

Result<void> call_result(int returned) { return returned == 0 ? Result<void>() : fail_errno(); }

Result<void> set_trial_xattr(int dir, const char* entry, size_t bytes) {
  const std::string path = "/proc/self/fd/" + std::to_string(dir) + '/' + entry;
  return call_result(::lsetxattr(path.c_str(), store::kXattrProbe, std::string(bytes, 'x').data(), bytes, 0));
}

Result<void> try_xattrs(int /*dir*/, int file) {
  const std::array<char, kProbeIdBytes> value{};
  return call_result(::fsetxattr(file, store::kXattrProbe, value.data(), value.size(), 0));
}

// Without room for the handle the kernel answers EOVERFLOW, if the file system has handles at all.
Result<void> try_making_handles(int /*dir*/, int file) {
  file_handle handle{};
  int mount = 0;
  if (::name_to_handle_at(file, "", &handle, &mount, AT_EMPTY_PATH) == 0 || errno == EOVERFLOW) return {};
  return fail_errno();
}

Result<void> try_records(int dir, int /*file*/) {
  if (::mkdirat(dir, "directory", 0700) != 0) return fail_errno();
  return set_trial_xattr(dir, "directory", kProbeRecordBytes);
}

Result<void> try_symlinks(int dir, int /*file*/) {
  if (::symlinkat("file", dir, "symlink") != 0) return fail_errno();
  return set_trial_xattr(dir, "symlink", kProbeIdBytes);
}

Result<void> try_hard_links(int dir, int /*file*/) { return call_result(::linkat(dir, "file", dir, "link", 0)); }

Result<void> try_noreplace(int dir, int /*file*/) {
  return call_result(::renameat2(dir, "link", dir, "renamed", RENAME_NOREPLACE));
}

Result<void> try_exchange(int dir, int /*file*/) {
  return call_result(::renameat2(dir, "renamed", dir, "directory", RENAME_EXCHANGE));
}

Result<void> try_letter_case(int dir, int /*file*/) { return call_result(::mknodat(dir, "FILE", S_IFREG | 0600U, 0)); }

Result<void> try_long_names(int dir, int /*file*/) {
  return call_result(::mknodat(dir, std::string(NAME_MAX, 'n').c_str(), S_IFREG | 0600U, 0));
}

// A ZFS that normalizes names, and so takes two spellings for one, refuses this one too.
Result<void> try_any_bytes(int dir, int /*file*/) { return call_result(::mknodat(dir, "\xff", S_IFREG | 0600U, 0)); }

Result<void> try_flock(int /*dir*/, int file) { return call_result(::flock(file, LOCK_EX | LOCK_NB)); }

constexpr const char* kUseNewerZfs = "use ext4, xfs or btrfs; ZFS requires OpenZFS 2.2 or later";
constexpr std::array<FileSystemRequirement, 11> kRequirements{{
    {try_xattrs, "does not support trusted.* extended attributes", "use ext4, xfs or btrfs, and run as root", true},
    {try_making_handles, "does not support file handles", kUseAnotherFileSystem, true},
    {try_records, "cannot store a 512-byte extended attribute on a directory", kUseAnotherFileSystem, false},
    {try_symlinks, "does not support symbolic links with extended attributes", kUseAnotherFileSystem, false},
    {try_hard_links, "does not support hard links", kUseAnotherFileSystem, false},
    {try_noreplace, "cannot rename with RENAME_NOREPLACE", kUseNewerZfs, false},
    {try_exchange, "cannot rename with RENAME_EXCHANGE", kUseNewerZfs, false},
    {try_letter_case, "is not case-sensitive", "use a directory without case folding", false},
    {try_long_names, "does not support file names of 255 bytes", kUseAnotherFileSystem, false},
    {try_any_bytes, "accepts only UTF-8 file names",
     "on ZFS, create a dataset with `-o utf8only=off -o normalization=none`", false},
    {try_flock, "does not support flock(2)", kUseAnotherFileSystem, false},
}};

Result<void> remove_scratch(int dir, const std::string& scratch) {
  const auto names = names_in(dir, scratch.c_str());
  if (!names) return names.error().code == ENOENT ? Result<void>() : fail(names.error());
  const std::string folder = scratch + '/';
  for (const std::string& name : *names) {
    const std::string entry = folder + name;
    if (::unlinkat(dir, entry.c_str(), 0) == 0) continue;
    if (errno != EISDIR || ::unlinkat(dir, entry.c_str(), AT_REMOVEDIR) != 0) return fail_errno();
  }
  return call_result(::unlinkat(dir, scratch.c_str(), AT_REMOVEDIR));
}

std::optional<TrialFailure> run_trials(int dir, const std::string& scratch,
                                       std::span<const FileSystemRequirement> more) {
  if (::mkdirat(dir, scratch.c_str(), 0700) != 0) return TrialFailure{Error::from_errno(), {}};
  const unique_fd own(::openat(dir, scratch.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!own) return TrialFailure{Error::from_errno(), {}};
  const unique_fd file(::openat(own.get(), "file", O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return TrialFailure{Error::from_errno(), {}};
  std::vector<FileSystemRequirement> all(kRequirements.begin(), kRequirements.end());
  for (const FileSystemRequirement& requirement : kZfsRequirements) all.push_back(requirement);
  for (const FileSystemRequirement& requirement : more) all.push_back(requirement);
  std::stable_partition(all.begin(), all.end(), [](const auto& each) { return each.stops_existing_brick; });
  for (const FileSystemRequirement& requirement : all) {
    if (const auto met = requirement.trial(own.get(), file.get()); !met) return TrialFailure{met.error(), requirement};
  }
  return std::nullopt;
}

}  // namespace

std::optional<TrialFailure> try_file_system(int dir, const std::string& scratch,
                                            std::span<const FileSystemRequirement> more) {
  const MtimeGuard times(dir);
  // A killed process may have left it.
  if (const auto removed = remove_scratch(dir, scratch); !removed) return TrialFailure{removed.error(), {}};
  const auto failure = run_trials(dir, scratch, more);
  if (const auto removed = remove_scratch(dir, scratch); !removed && !failure) return TrialFailure{removed.error(), {}};
  return failure;
}

std::string trial_message(const std::string& path, const TrialFailure& failure) {
  if (failure.error.code == EROFS)
    return "The brick " + path + " is on a read-only file system. Remount it read-write (mount -o remount,rw).";
  const std::string subject = "The file system of the brick " + path;
  if (failure.error.code == ENOSPC || failure.error.code == EDQUOT)
    return subject + " is full. Free some space, or put the brick elsewhere.";
  const std::string reason = std::generic_category().message(failure.error.code);
  if (!failure.requirement) return subject + " does not allow files to be created (" + reason + ").";
  return subject + ' ' + failure.requirement->lack + " (" + reason + "): " + failure.requirement->remedy + '.';
}

// The arguments are invalid, so a call that is allowed fails with EBADF or EINVAL.
Explained<void> check_open_by_handle(const std::string& path) {
  file_handle none{};
  const unique_fd opened(::open_by_handle_at(-1, &none, O_RDONLY | O_CLOEXEC));
  const int error = errno;
  if (opened || (error != EPERM && error != EACCES && error != ENOSYS)) return {};
  return explain("The brick " + path + " requires the open_by_handle_at system call, which is not permitted here (" +
                 std::generic_category().message(error) +
                 "). LXC forbids it by default, and other containers need CAP_DAC_READ_SEARCH. Run the brick as root "
                 "on the host or in a virtual machine.");
}

bool is_above_min_free(const struct statvfs& disk, uint32_t percent) {
  const bool has_blocks = disk.f_blocks == 0 || disk.f_bavail > disk.f_blocks / 100 * percent;
  const bool has_inodes = disk.f_files == 0 || disk.f_favail > disk.f_files / 100 * percent;
  return has_blocks && has_inodes;
}

}  // namespace voldfs
