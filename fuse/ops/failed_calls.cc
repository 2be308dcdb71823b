#include "fuse/ops/failed_calls.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <system_error>

#include "fuse/ops/mount_status.h"
#include "fuse/protocol/fuse_protocol.h"

namespace voldfs::fuse {

bool is_callers_error(uint32_t opcode, int error) {
  // ESTALE is the answer to a race with another mount, or to the handle of a removed file. EROFS comes from a snapshot
  // or a read-only volume; a brick reports a disk that has turned read-only by itself.
  constexpr std::array kOwn{ENOENT, ENODATA, EEXIST,  ENOTDIR,   EISDIR,  ENOTEMPTY,    EACCES,     EPERM,
                            EROFS,  EDQUOT,  EINVAL,  ELOOP,     EXDEV,   ENAMETOOLONG, EMLINK,     EFBIG,
                            ERANGE, E2BIG,   ENOSYS,  EOVERFLOW, ENOTTY,  ENXIO,        EOPNOTSUPP, EBADF,
                            EAGAIN, EINTR,   EDEADLK, EBUSY,     ETXTBSY, ESTALE,       EILSEQ,     ESPIPE};
  // An empty disk too refuses an attribute that does not fit into its inode, and an allocation of more than its size.
  if (error == ENOSPC) return opcode == protocol::kOpSetxattr || opcode == protocol::kOpFallocate;
  return std::ranges::find(kOwn, error) != kOwn.end();
}

void FailedCalls::note(uint32_t opcode, int error, int64_t now_ms) {
  // Read-ahead gives up at once when a brick is down. No user sees that, because the kernel then asks again.
  const bool is_read_ahead = opcode == protocol::kOpRead && error == EHOSTDOWN;
  if (error != 0 && !is_read_ahead && !is_callers_error(opcode, error)) note_failure(opcode, error, now_ms);
}

void FailedCalls::note_failure(uint32_t opcode, int error, int64_t now_ms) {
  if (uint64_t skipped = 0; log_limit_.allow(&skipped)) {
    spdlog::warn("call_failed operation={} error=\"{}\" skipped={}", request_name(opcode),
                 std::generic_category().message(error), skipped);
  }
  const MutexLock lock(mutex_);
  series_ = {now_ms < ends_ms_ ? series_.count + 1 : 1, opcode, error};
  ends_ms_ = now_ms + kQuietMs;
  ++total_;
}

FailedCalls::Series FailedCalls::current(int64_t now_ms) const {
  const MutexLock lock(mutex_);
  return now_ms < ends_ms_ ? series_ : Series{};
}

uint64_t FailedCalls::total() const {
  const MutexLock lock(mutex_);
  return total_;
}

}  // namespace voldfs::fuse
