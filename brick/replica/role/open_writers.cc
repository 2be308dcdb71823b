#include "brick/replica/role/open_writers.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include "brick/base/disk/lease_probe.h"
#include "brick/base/disk/listing.h"
#include "brick/base/unique_fd.h"

namespace voldfs::replica {
namespace {

Result<bool> has_writer(int dir, const char* name) {
  const unique_fd file(::openat(dir, name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
  if (file) return has_writers(file.get());
  return errno == ENOENT ? Result<bool>(false) : fail_errno();
}

}  // namespace

std::optional<std::string> find_file_with_writer(int root) {
  std::optional<std::string> found;
  size_t skipped = 0;
  Error last_error;
  const auto skip = [&](const WalkedEntry&, Error error) { ++skipped, last_error = error; };
  const auto visit = [&](const WalkedEntry& entry) {
    const auto is_in = [&](const char* folder) { return entry.path.starts_with(folder); };
    if (is_in("/.voldfs/") && !is_in("/.voldfs/open") && !is_in("/.voldfs/parked")) return Walk::kSkipBelow;
    const auto is_written = entry.type == DT_REG ? has_writer(entry.dir, entry.name) : false;
    if (!is_written) skip(entry, is_written.error());
    else if (*is_written) found = entry.path.substr(1);
    return found ? Walk::kStop : Walk::kGoOn;
  };
  walk_tree(root, ".", visit, skip);
  if (skipped != 0) spdlog::warn("writers_not_checked entries={} last_error={}", skipped, last_error.code);
  return found;
}

}  // namespace voldfs::replica
