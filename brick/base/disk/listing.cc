#include "brick/base/disk/listing.h"

#include <fcntl.h>
#include <unistd.h>
#include <sys/stat.h>

#include <algorithm>
#include <memory>
#include <string_view>

#include "brick/base/unique_fd.h"

namespace voldfs {

Result<void> each_entry(int dir, const char* path, const std::function<bool(const dirent&)>& visit) {
  constexpr int kFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
  unique_fd own(::openat(dir, path, kFlags | O_NOATIME));              // no user reads it
  if (!own && errno == EPERM) own.reset(::openat(dir, path, kFlags));  // somebody else's, and we are not root
  if (!own) return fail_errno();
  const std::unique_ptr<DIR, int (*)(DIR*)> stream(::fdopendir(own.get()), ::closedir);
  if (!stream) return fail_errno();
  static_cast<void>(own.release());  // the stream closes it
  for (;;) {
    errno = 0;
    const dirent* entry = ::readdir(stream.get());  // NOLINT(concurrency-mt-unsafe): a stream of our own
    if (!entry) return errno == 0 ? Result<void>() : fail_errno();
    const std::string_view name = entry->d_name;
    if (name != "." && name != ".." && !visit(*entry)) return {};
  }
}

Result<std::vector<std::string>> names_in(int dir, const char* path) {
  std::vector<std::string> names;
  const auto read = each_entry(dir, path, [&](const dirent& entry) {
    names.emplace_back(entry.d_name);
    return true;
  });
  if (!read) return fail(read.error());
  std::ranges::sort(names);
  return names;
}

bool walk_tree(int dir, const char* path, const std::function<Walk(const WalkedEntry&)>& visit,
               const std::function<void(const WalkedEntry&, Error)>& on_failure) {
  // A directory stays open only while a subdirectory of it waits, so a long chain needs no descriptor for each.
  std::vector<std::tuple<std::shared_ptr<unique_fd>, size_t, std::string>> waiting{{nullptr, 0, path}};
  Walk verdict = Walk::kGoOn;
  for (std::string whole; !waiting.empty() && verdict != Walk::kStop;) {
    const auto [parent, parent_size, name] = std::move(waiting.back());
    waiting.pop_back();
    const int above = parent ? parent->get() : dir;
    const size_t size = parent ? whole.erase(parent_size).append("/").append(name).size() : 0;
    const auto fd =
        std::make_shared<unique_fd>(::openat(above, name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    const auto listed = !*fd ? fail_errno() : each_entry(fd->get(), ".", [&](const dirent& entry) {
      struct stat st {};
      const bool has_stat =
          entry.d_type == DT_UNKNOWN && ::fstatat(fd->get(), entry.d_name, &st, AT_SYMLINK_NOFOLLOW) == 0;
      const auto type = static_cast<unsigned char>(has_stat ? IFTODT(st.st_mode) : entry.d_type);
      verdict = visit({fd->get(), entry.d_name, whole.erase(size).append("/").append(entry.d_name), type, entry.d_ino});
      if (verdict == Walk::kGoOn && (type == DT_DIR || type == DT_UNKNOWN))
        waiting.emplace_back(fd, size, entry.d_name);
      return verdict != Walk::kStop;
    });
    if (!listed && on_failure && listed.error().code != ENOENT && listed.error().code != ENOTDIR)
      on_failure({above, name.c_str(), whole.erase(size)}, listed.error());
  }
  return verdict != Walk::kStop;
}

Result<void> remove_tree(int dir, const std::string& path) {
  std::vector<std::string> directories{path};
  Result<void> removed;
  const auto remove = [&](const WalkedEntry& entry) {
    struct statx status {};
    if (entry.type != DT_DIR) {
      if (::unlinkat(entry.dir, entry.name, 0) != 0 && errno != ENOENT) removed = fail_errno();
    } else if (::statx(entry.dir, entry.name, AT_SYMLINK_NOFOLLOW, 0, &status) != 0) {
      removed = fail_errno();
    } else if (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) {
      removed = fail(EBUSY);
    } else {
      directories.push_back(path + entry.path);
    }
    return removed ? Walk::kGoOn : Walk::kStop;
  };
  walk_tree(dir, path.c_str(), remove, [&](const WalkedEntry&, Error error) { removed = fail(error); });
  for (; removed && !directories.empty(); directories.pop_back())
    if (::unlinkat(dir, directories.back().c_str(), AT_REMOVEDIR) != 0) removed = fail_errno();
  return removed;
}

}  // namespace voldfs
