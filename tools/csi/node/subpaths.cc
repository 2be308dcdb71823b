#include "tools/csi/node/subpaths.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <map>

#include "brick/base/disk/listing.h"
#include "brick/base/text/user_text.h"
#include "fuse/daemon/mount_table.h"
#include "tools/csi/node/health.h"

namespace voldfs::csi {
namespace {

// No container has a dot in its name. If the pod ends first, kubelet clears such a folder away like the others.
constexpr std::string_view kSpareSuffix = ".spare";
constexpr mode_t kContainerFolderMode = 0750;

Result<void> remove_spare(const std::string& folder, const Deadline& deadline) {
  const auto names = names_in(AT_FDCWD, folder.c_str());
  if (!names) return names.error().code == ENOENT ? Result<void>() : fail(names.error());
  for (const std::string& name : *names) {
    const std::string path = fmt::format("{}/{}", folder, name);
    while (fuse::mount_on(path.c_str()))
      if (auto unmounted = unmount_top(path, deadline); !unmounted) return unmounted;
    if (std::remove(path.c_str()) < 0) return fail_errno();
  }
  return ::rmdir(folder.c_str()) < 0 ? fail_errno() : Result<void>();
}

// Each name in a container's folder, with the path in the claim that is bound on it. Nothing: none is.
using Subpaths = std::map<std::string, std::optional<std::string>>;

// Empty: every bind is of the present daemon, and of a file that still exists.
Result<Subpaths> subpaths_to_renew(const std::string& folder, const Staging& staging, const ClaimId& id,
                                   const Deadline& deadline) {
  const auto names = names_in(AT_FDCWD, folder.c_str());
  if (!names) return fail(names.error());
  Subpaths subpaths;
  bool has_dead = false;
  for (const std::string& name : *names) {
    const std::string place = fmt::format("{}/{}", folder, name);
    const auto top = top_mount(place);
    if (!top) return fail(top.error());
    std::optional<std::string>& path = subpaths[name];
    if (!*top || !is_mount_of(**top, id)) continue;
    has_dead = has_dead || (*top)->number != staging.device || (!staging.has_bricks_down && is_stale(place, deadline));
    path = (*top)->root.substr(1, (*top)->root.rfind("//deleted") - 1);  // another file may have that name now
  }
  return has_dead ? subpaths : Subpaths();
}

// An empty file that is read-only. If the name were missing, a runtime would make a directory on the node's disk.
// kubelet replaces any bind of another file than it wants, but never a directory by a file (prepareSubpathTarget).
Result<void> bind_placeholder(const std::string& file, const Deadline& deadline) {
  struct stat made {};
  if (::mknod(file.c_str(), S_IFREG | S_IRUSR, 0) < 0 || ::stat(file.c_str(), &made) < 0) return fail_errno();
  return bind_mount({file, made.st_dev}, "", file, MS_RDONLY, deadline);
}

Result<void> renew_container(const Staging& staging, const ClaimId& id, const std::string& folder, unsigned long flags,
                             const Deadline& deadline) {
  const std::string spare = folder + std::string(kSpareSuffix);
  if (auto removed = remove_spare(spare, deadline); !removed) return removed;  // a killed driver's
  const auto subpaths = subpaths_to_renew(folder, staging, id, deadline);
  if (!subpaths || subpaths->empty()) return subpaths.map([](const auto&) {});
  if (::mkdir(spare.c_str(), kContainerFolderMode) < 0) return fail_errno();
  for (const auto& [name, path] : *subpaths) {
    const std::string place = fmt::format("{}/{}", spare, name);
    auto bound = path ? bind_mount(staging, *path, place, flags, deadline) : fail(ENOENT);
    if (!bound && (bound.error().code == ENOENT || bound.error().code == ENOTDIR || bound.error().code == ELOOP))
      bound = bind_placeholder(place, deadline);
    if (!bound) return bound;
  }
  const auto names = names_in(AT_FDCWD, folder.c_str());
  if (!names || names->size() != subpaths->size()) return fail(EAGAIN);  // kubelet is at work here
  if (::renameat2(AT_FDCWD, spare.c_str(), AT_FDCWD, folder.c_str(), RENAME_EXCHANGE) < 0) return fail_errno();
  spdlog::info("subpaths_renewed folder={}", quote_for_message(folder));
  return remove_spare(spare, deadline);
}

}  // namespace

Result<void> renew_subpaths(const Staging& staging, const ClaimId& id, const std::string& target, unsigned long flags,
                            const Deadline& deadline) {
  const std::filesystem::path volume = std::filesystem::path(target).parent_path(), plugin = volume.parent_path();
  if (plugin.filename() != "kubernetes.io~csi") return {};
  const std::filesystem::path folder = plugin.parent_path().parent_path() / "volume-subpaths" / volume.filename();
  const auto containers = names_in(AT_FDCWD, folder.c_str());
  if (!containers) return containers.error().code == ENOENT ? Result<void>() : fail(containers.error());
  for (const std::string& container : *containers) {
    if (container.ends_with(kSpareSuffix)) continue;
    if (auto renewed = renew_container(staging, id, folder / container, flags, deadline); !renewed) return renewed;
  }
  return {};
}

}  // namespace voldfs::csi
