#include "brick/base/descriptors.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <algorithm>
#include <fstream>

#include "brick/base/unique_fd.h"

namespace voldfs {

bool send_all(int fd, std::string_view text) {
  while (!text.empty()) {
    const ssize_t n = ::send(fd, text.data(), text.size(), MSG_NOSIGNAL);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) return false;
    text.remove_prefix(static_cast<size_t>(n));
  }
  return true;
}

Result<void> make_room_for_descriptors() {
  constexpr rlim_t kTableSize = 32'768;  // 8 bytes each
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return fail_errno();
  rlimit most = limit;
  std::ifstream("/proc/sys/fs/nr_open") >> most.rlim_max;
  most.rlim_cur = most.rlim_max;
  limit.rlim_cur = limit.rlim_max;
  Result<void> raised;
  if (most.rlim_max > limit.rlim_max && ::setrlimit(RLIMIT_NOFILE, &most) == 0) limit = most;
  else if (::setrlimit(RLIMIT_NOFILE, &limit) != 0) raised = fail_errno();
  unique_fd any(::open("/", O_PATH | O_CLOEXEC));
  unique_fd last(::fcntl(any.get(), F_DUPFD_CLOEXEC,
                         static_cast<int>(std::min(kTableSize, limit.rlim_cur) - 1)));  // and is closed again
  return raised;
}

}  // namespace voldfs
