#include "fuse/options/whole_file.h"

#include <fcntl.h>

#include <array>

#include "brick/base/unique_fd.h"
#include "fuse/protocol/limits.h"

namespace voldfs::fuse {

Result<std::string> read_whole_file(int directory, const std::string& path) {
  const unique_fd file(::openat(directory, path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY));
  if (!file) return fail_errno();
  std::string text;
  std::array<char, 16'384> buffer{};
  while (text.size() <= kWholeFileMax) {
    const ssize_t size = ::read(file.get(), buffer.data(), buffer.size());
    if (size == 0) return text;
    if (size > 0) text.append(buffer.data(), static_cast<size_t>(size));
    else if (errno != EINTR) return fail_errno();
  }
  return fail(EFBIG);
}

}  // namespace voldfs::fuse
