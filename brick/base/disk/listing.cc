#include "brick/base/disk/listing.h"

#include <fcntl.h>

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

}  // namespace voldfs
