#include "brick/replica/role/restore_guard.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <xxhash.h>

#include <array>
#include <cstdio>
#include <utility>

#include "brick/base/disk/listing.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/role/limits.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {
namespace {

constexpr const char* kMarkerFolder = "marker";
constexpr const char* kNewMarkerFolder = "marker.new";

// Returns the prefix that this marker's name must have. Unlike an inode number, a handle is not reused for a later
// file.
Result<std::string> marker_prefix(int dir, const std::string& path) {
  alignas(file_handle) std::array<std::byte, sizeof(file_handle) + MAX_HANDLE_SZ> buffer{};
  auto* const handle = reinterpret_cast<file_handle*>(buffer.data());
  handle->handle_bytes = MAX_HANDLE_SZ;
  int mount_id = 0;
  if (::name_to_handle_at(dir, path.c_str(), handle, &mount_id, 0) != 0) return fail_errno();
  return fmt::format("{:016x}.", XXH3_64bits(buffer.data() + sizeof(file_handle), handle->handle_bytes));
}

}  // namespace

Result<std::unique_ptr<RestoreGuard>> RestoreGuard::open(int folder) {
  std::unique_ptr<RestoreGuard> guard(new RestoreGuard(folder));
  if (const auto found = guard->find_marker(); !found) return fail(found.error());
  guard->advance();
  return guard;
}

void RestoreGuard::watch(std::function<Progress()> progress) {
  thread_.start("restore_guard", [this, progress = std::move(progress)] {
    const store::RootScope root;
    for (Progress marked; thread_.wait(kMarkerLookMs);) {
      const Progress now = progress();
      if (std::exchange(marked, now) != now || has_failed_) advance();
    }
    advance();
  });
}

Result<void> RestoreGuard::find_marker() {
  const auto names = names_in(folder_, kMarkerFolder);
  if (!names) return names.error().code == ENOENT ? Result<void>() : fail(names.error());
  // An empty folder means that the marker was renamed while the backup was being taken.
  if (names->empty()) return fail(ESTALE);
  for (const std::string& name : *names) {
    marker_ = fmt::format("{}/{}", kMarkerFolder, name);
    const auto prefix = marker_prefix(folder_, marker_);
    if (!prefix) return fail(prefix.error());
    if (!name.starts_with(*prefix)) return fail(ESTALE);
  }
  return {};
}

// The folder is renamed into place last, so that a crash cannot leave it without a marker.
Result<void> RestoreGuard::make_marker() {
  if (::mkdirat(folder_, kNewMarkerFolder, 0700) != 0 && errno != EEXIST) return fail_errno();
  const unique_fd dir(::openat(folder_, kNewMarkerFolder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  const auto left = dir ? names_in(dir.get()) : fail_errno();
  if (!left) return fail(left.error());
  for (const std::string& name : *left)
    if (::unlinkat(dir.get(), name.c_str(), 0) != 0) return fail_errno();
  const unique_fd file(::openat(dir.get(), "new", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  const auto prefix = file ? marker_prefix(dir.get(), "new") : fail_errno();
  if (!prefix) return fail(prefix.error());
  if (::renameat(dir.get(), "new", dir.get(), prefix->c_str()) != 0 || ::fsync(file.get()) != 0 ||
      ::fsync(dir.get()) != 0 || ::renameat(folder_, kNewMarkerFolder, folder_, kMarkerFolder) != 0)
    return fail_errno();
  return find_marker();
}

// The rename needs no sync, because the old name is as valid as the new one.
Result<void> RestoreGuard::rename_marker() {
  std::string next = marker_.substr(0, marker_.find('.') + 1) + Id::random().hex();
  if (::renameat(folder_, marker_.c_str(), folder_, next.c_str()) != 0) return fail_errno();
  marker_ = std::move(next);
  return {};
}

// A full disk must not keep the replica from serving.
void RestoreGuard::advance() {
  const Result<void> done = marker_.empty() ? make_marker() : rename_marker();
  if (!done && !has_failed_) spdlog::warn("restore_marker_unwritten error={}", done.error().code);
  has_failed_ = !done;
}

}  // namespace voldfs::replica
