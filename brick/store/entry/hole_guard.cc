#include "brick/store/entry/hole_guard.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <spdlog/spdlog.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "brick/base/disk/extents.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/space/holes.h"
#include "brick/store/tables/counted_inode.h"

namespace voldfs::store {
namespace {

// Another replica may have blocks where this one has none, so a replica set always punches.
Result<void> punch_gap(int fd, uint64_t begin, uint64_t end) {
  if (!disk().is_replicated() && unallocated_bytes(fd, begin, end - begin) == end - begin) return {};
  const int punched = disk().fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(begin),
                                       static_cast<off_t>(end - begin));
  return punched == 0 ? Result<void>() : fail_errno();
}

// Once a file is written back, speculative blocks look like those that fallocate(2) has reserved beyond its end. Under
// a limit on bytes, such a reservation is refused, so it is not protected there either.
Result<bool> may_have_reservation(const QuotaLedger& ledger, int fd) {
  fsxattr attributes{};
  if (::ioctl(fd, FS_IOC_FSGETXATTR, &attributes) != 0) return fail_errno();
  if ((attributes.fsx_xflags & FS_XFLAG_PREALLOC) == 0) return false;  // XFS sets it at a file's first fallocate(2).
  return read_quota_label(fd).map([&](uint32_t label) { return ledger.enforcer().space(label).blocks == 0; });
}

// The whole blocks between the file's end and `offset`. It is empty on other file systems than XFS.
Result<Extent> gap_on_xfs(int fd, uint64_t offset) {
  struct stat file {};
  if (::fstat(fd, &file) != 0) return fail_errno();
  const auto size = static_cast<uint64_t>(file.st_size);
  if (size == 0 || offset <= size || offset > INT64_MAX) return Extent();
  struct statfs file_system {};
  if (::fstatfs(fd, &file_system) != 0) return fail_errno();
  const auto block = static_cast<uint64_t>(file_system.f_bsize);
  const Extent gap{.begin = (size + block - 1) / block * block, .end = offset / block * block};
  return file_system.f_type == XFS_SUPER_MAGIC && gap.begin < gap.end ? gap : Extent();
}

// REQUIRES: the file's write lock is held alone.
Result<void> free_speculative_blocks(const QuotaLedger& ledger, int fd, uint64_t offset) {
  const auto gap = gap_on_xfs(fd, offset);
  if (!gap || gap->end == 0) return gap.map([](const Extent&) {});
  const RootScope scope;
  const unique_fd writable(::open(MagicLink(fd).c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC));
  if (!writable) return fail_errno();
  return may_have_reservation(ledger, writable.get()).and_then([&](bool is_spared) {
    return is_spared ? Result<void>() : punch_gap(writable.get(), gap->begin, gap->end);
  });
}

}  // namespace

HoleGuard::HoleGuard(QuotaLedger& ledger, const Object& file, uint64_t offset) {
  const bool measures_holes = offset != 0 && ledger.is_on() && ledger.hole_rule() == HoleRule::kMeasure;
  if (!measures_holes || gap_on_xfs(file.fd(), offset).value_or(Extent()).end == 0) {
    beside_others_ = std::shared_lock(ledger.locks().write_lock(file.id()));
    return;
  }
  alone_ = std::unique_lock(ledger.locks().write_lock(file.id()));
  const auto freed = free_speculative_blocks(ledger, file.fd(), offset);
  // An immutable or running file, or a full disk, is no fault of the brick.
  if (freed || freed.error().code == EPERM || freed.error().code == ETXTBSY || is_full(freed.error())) return;
  spdlog::warn("speculative_blocks_not_freed file={} error={}", file.id().hex(), freed.error().code);
}

}  // namespace voldfs::store
