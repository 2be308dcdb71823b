#include "brick/store/tables/lost_folders.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <utility>

#include "brick/base/disk/exists_at.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/store.h"

namespace voldfs::store {
namespace {

bool is_unlinked(int fd) {
  struct stat stat {};
  return ::fstat(fd, &stat) == 0 && stat.st_nlink == 0;
}

Result<void> reopen_folder(int dot, const char* name, int fd) {
  if (disk().mkdirat(dot, name, S_IRWXU) != 0 && errno != EEXIST) return fail_errno();
  const unique_fd fresh(::openat(dot, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!fresh || ::dup3(fresh.get(), fd, O_CLOEXEC) < 0) return fail_errno();
  return {};
}

}  // namespace

void restore_lost_folders(Store& store) {
  if (is_unlinked(store.dot())) return;  // it is no brick any more
  Directories& directories = store.directories();
  const std::array<std::pair<const char*, int>, 7> folders{{{"tmp", store.tmp()},
                                                            {"open", store.open_dir()},
                                                            {"parked", store.parked()},
                                                            {"backup", store.backups()},
                                                            {"txn", store.txn()},
                                                            {"tombs", directories.tombstones().fd()},
                                                            {"index", directories.index_fd()}}};
  const RootScope scope;
  for (const auto& [name, fd] : folders) {
    if (!is_unlinked(fd)) continue;
    const auto made = reopen_folder(store.dot(), name, fd);
    spdlog::warn("folder_made_again name={} error={}", name, made ? 0 : made.error().code);
  }
  const std::string root_entry = IdFolder::path(kRootId);
  if (exists_at(directories.index_fd(), root_entry.c_str()) != false) return;
  const auto built = directories.rebuild_index();
  spdlog::warn("index_rebuilt error={}", built ? 0 : built.error().code);
}

}  // namespace voldfs::store
