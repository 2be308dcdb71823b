#include "brick/store/file_system_probe.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <optional>
#include <system_error>

#include "brick/base/listing.h"
#include "brick/base/mtime_guard.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/handle.h"
#include "brick/store/entry/readdir.h"
#include "brick/store/disk/small_file.h"
#include "brick/store/disk/xattr.h"

namespace voldfs::store {
namespace {

constexpr const char* kProbeFolder = ".voldfs-probe";
constexpr const char* kProbeXattr = "trusted.voldfs.probe";
constexpr size_t kProbeRecordBytes = 512;  // about a transaction's record

Result<void> call_result(int returned) { return returned == 0 ? Result<void>() : fail_errno(); }

// Each trial gets the probe's directory, and the file "file" in it. It may use what earlier trials have made.

Result<void> try_xattrs(int /*dir*/, int file) { return set_xattr(file, kProbeXattr, std::array<std::byte, 16>{}); }

Result<void> try_handles(int dir, int file) {
  const Handles handles(dir, std::array<uint8_t, 16>{});
  const auto text = handles.index_text(file);
  if (!text) return fail(text.error());
  const auto opened = handles.open_index_text(*text, O_RDONLY);
  return opened ? Result<void>() : fail(opened.error());
}

Result<void> try_records(int dir, int /*file*/) {
  if (::mkdirat(dir, "directory", 0700) != 0) return fail_errno();
  return set_xattr_at(dir, "directory", kProbeXattr, std::array<std::byte, kProbeRecordBytes>{});
}

Result<void> try_symlinks(int dir, int /*file*/) {
  if (::symlinkat("file", dir, "symlink") != 0) return fail_errno();
  return set_xattr_at(dir, "symlink", kProbeXattr, std::array<std::byte, 16>{});
}

Result<void> try_hard_links(int dir, int file) { return call_result(::linkat(file, "", dir, "link", AT_EMPTY_PATH)); }

Result<void> try_noreplace(int dir, int /*file*/) {
  return call_result(::renameat2(dir, "link", dir, "renamed", RENAME_NOREPLACE));
}

Result<void> try_exchange(int dir, int /*file*/) {
  return call_result(::renameat2(dir, "renamed", dir, "directory", RENAME_EXCHANGE));
}

Result<void> try_letter_case(int dir, int /*file*/) { return call_result(::mknodat(dir, "FILE", S_IFREG | 0600U, 0)); }

Result<void> try_long_names(int dir, int /*file*/) {
  return call_result(::mknodat(dir, std::string(wire::kNameMax, 'n').c_str(), S_IFREG | 0600U, 0));
}

Result<void> try_flock(int /*dir*/, int file) { return call_result(::flock(file, LOCK_EX | LOCK_NB)); }

Result<void> try_positions(int dir, int /*file*/) {
  const auto shift = find_position_shift(dir);
  return shift ? Result<void>() : fail(shift.error());
}

struct Requirement {
  Result<void> (*trial)(int dir, int file);
  const char* lack;  // continues "The file system of the brick PATH"
  const char* remedy;
  bool stops_existing_brick;
};

constexpr const char* kUseAnother = "use ext4, xfs or btrfs";
constexpr const char* kUseNewerZfs = "use ext4, xfs or btrfs; ZFS has it since OpenZFS 2.2";
constexpr std::array<Requirement, 11> kRequirements{{
    {try_xattrs, "keeps no extended attributes trusted.*", "use ext4, xfs or btrfs, and run as root", true},
    {try_handles, "has no file handles", "use ext4, xfs or btrfs, and run as root with CAP_DAC_READ_SEARCH", true},
    {try_records, "keeps no extended attribute of 512 bytes on a directory", kUseAnother, false},
    {try_symlinks, "has no symbolic links with extended attributes", kUseAnother, false},
    {try_hard_links, "has no hard links", kUseAnother, false},
    {try_noreplace, "cannot rename with RENAME_NOREPLACE", kUseNewerZfs, false},
    {try_exchange, "cannot rename with RENAME_EXCHANGE", kUseNewerZfs, false},
    {try_letter_case, "does not tell upper case from lower case", "use a directory without case folding", false},
    {try_long_names, "takes no names of 255 bytes", kUseAnother, false},
    {try_flock, "has no flock(2)", kUseAnother, false},
    {try_positions, "has directory positions that do not fit into 53 bits", kUseAnother, false},
}};

struct ProbeFailure {
  Error error;
  const Requirement* requirement = nullptr;  // null: the probe could not be set up or removed
};

Result<void> remove_probe(int dir) {
  const auto names = names_in(dir, kProbeFolder);
  if (!names) return names.error().code == ENOENT ? Result<void>() : fail(names.error());
  for (const std::string& name : *names) {
    const std::string entry = std::string(kProbeFolder) + '/' + name;
    if (::unlinkat(dir, entry.c_str(), 0) == 0) continue;
    if (errno != EISDIR || ::unlinkat(dir, entry.c_str(), AT_REMOVEDIR) != 0) return fail_errno();
  }
  return call_result(::unlinkat(dir, kProbeFolder, AT_REMOVEDIR));
}

std::optional<ProbeFailure> run_trials(int dir) {
  if (::mkdirat(dir, kProbeFolder, 0700) != 0) return ProbeFailure{Error::from_errno()};
  const unique_fd own(::openat(dir, kProbeFolder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!own) return ProbeFailure{Error::from_errno()};
  const unique_fd file(::openat(own.get(), "file", O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return ProbeFailure{Error::from_errno()};
  for (const Requirement& requirement : kRequirements) {
    if (const auto met = requirement.trial(own.get(), file.get()); !met) return ProbeFailure{met.error(), &requirement};
  }
  return std::nullopt;
}

std::optional<ProbeFailure> run_probe(int dir) {
  const MtimeGuard times(dir);
  if (const auto removed = remove_probe(dir); !removed) return ProbeFailure{removed.error()};  // of a killed process
  const auto failure = run_trials(dir);
  if (const auto removed = remove_probe(dir); !removed && !failure) return ProbeFailure{removed.error()};
  return failure;
}

std::string probe_message(const std::string& path, const ProbeFailure& failure) {
  if (failure.error.code == EROFS)
    return "The brick " + path + " is on a read-only file system: mount it writable (mount -o remount,rw).";
  const std::string subject = "The file system of the brick " + path;
  if (is_full(failure.error)) return subject + " is full: free some space, or put the brick elsewhere.";
  const std::string reason = std::generic_category().message(failure.error.code);
  if (failure.requirement == nullptr) return subject + " takes no new file (" + reason + ").";
  return subject + ' ' + failure.requirement->lack + " (" + reason + "): " + failure.requirement->remedy + '.';
}

}  // namespace

Explained<void> probe_for_new_brick(int dir, const std::string& path, uint32_t min_free_percent) {
  if (const auto failure = run_probe(dir)) return explain(probe_message(path, *failure));
  struct statvfs disk {};
  if (::fstatvfs(dir, &disk) != 0) return explain(probe_message(path, {Error::from_errno()}));
  return is_above_min_free(disk, min_free_percent) ? Explained<void>() : explain(probe_message(path, {Error(ENOSPC)}));
}

Explained<void> probe_for_existing_brick(int dir, const std::string& path) {
  const auto failure = run_probe(dir);
  if (!failure || is_full(failure->error)) return {};
  const std::string message = probe_message(path, *failure);
  if (failure->requirement == nullptr || failure->requirement->stops_existing_brick) return explain(message);
  spdlog::warn("file_system_unfit reason=\"{}\"", message);
  return {};
}

bool is_above_min_free(const struct statvfs& disk, uint32_t percent) {
  const bool has_blocks = disk.f_blocks == 0 || disk.f_bavail > disk.f_blocks / 100 * percent;
  const bool has_inodes = disk.f_files == 0 || disk.f_favail > disk.f_files / 100 * percent;
  return has_blocks && has_inodes;
}

}  // namespace voldfs::store
